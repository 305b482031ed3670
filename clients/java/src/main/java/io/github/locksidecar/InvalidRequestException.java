package io.github.locksidecar;

/** A key, ID or option is invalid. */
public final class InvalidRequestException extends LockException {
  private static final long serialVersionUID = 1;

  /** Creates the exception for a test. */
  public InvalidRequestException(String message) {
    this(new Problem(message, ""));
  }

  InvalidRequestException(Problem problem) {
    super(problem);
  }

  InvalidRequestException(String what, String detail) {
    this(new Problem("invalid " + what, detail));
  }
}
