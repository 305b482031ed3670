package io.github.locksidecar;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/** A lock for an application's unit tests. It excludes nobody, and is never lost. */
final class TestLock extends Lock {
  private final String key;
  private final long fencingToken;
  private volatile boolean closed;

  TestLock(String key, long fencingToken) {
    this.key = key;
    this.fencingToken = fencingToken;
  }

  @Override
  public String key() {
    return key;
  }

  @Override
  public long fencingToken() {
    return fencingToken;
  }

  @Override
  public boolean isHeld() {
    return !closed;
  }

  @Override
  public CompletionStage<LockLostException> lost() {
    return new CompletableFuture<>();
  }

  @Override
  public void close() {
    closed = true;
  }
}
