package io.github.locksidecar;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/** The lock that scheduled work receives. It is KEY, but is also lost if KEY@ID is. */
final class RunLock extends Lock {
  private final BoundLock keyLock;
  private final BoundLock tickLock;
  private final CompletableFuture<LockLostException> lost = new CompletableFuture<>();

  /** At a loss, onLoss runs before the application's callbacks, which may block. */
  RunLock(BoundLock keyLock, BoundLock tickLock, Runnable onLoss) {
    this.keyLock = keyLock;
    this.tickLock = tickLock;
    keyLock.lost().acceptEither(tickLock.lost(), loss -> {
      onLoss.run();
      lost.complete(loss);
    });
  }

  @Override
  public String key() {
    return keyLock.key();
  }

  @Override
  public long fencingToken() {
    return keyLock.fencingToken();
  }

  @Override
  public boolean isHeld() {
    return keyLock.isHeld() && tickLock.isHeld();
  }

  @Override
  public CompletionStage<LockLostException> lost() {
    return lost.minimalCompletionStage();
  }

  @Override
  public void close() {
    keyLock.close();
  }
}
