package io.github.locksidecar;

/** The lock was lost, so the work may have overlapped with another holder's. */
public final class LockLostException extends LockException {
  private static final long serialVersionUID = 1;

  private final String reason;

  /** Creates the exception for a test, with a reason such as "expired". */
  public LockLostException(String reason) {
    this(0, reason, "");
  }

  LockLostException(int status, String reason, String detail) {
    super(new Problem(status, "lost", "the lock was lost (" + reason + ")", detail));
    this.reason = reason;
  }

  /**
   * Returns the sidecar's cause, such as {@code expired}, or else {@code disconnected} or
   * {@code released}.
   */
  public String reason() {
    return reason;
  }
}
