package io.github.locksidecar;

import java.util.Optional;

/** Another client held the lock for the whole wait. */
public final class LockHeldException extends LockException {
  private static final long serialVersionUID = 1;

  private final transient Holder holder;

  /** Creates the exception for a test. */
  public LockHeldException(String message) {
    this(new Problem(0, "held", message, ""), null);
  }

  LockHeldException(Problem problem, Holder holder) {
    super(problem);
    this.holder = holder;
  }

  /** Returns the holder, if the sidecar knows it. */
  public Optional<Holder> holder() {
    return Optional.ofNullable(holder);
  }

  @Override
  boolean isTemporary() {
    return true;
  }
}
