package io.github.locksidecar;

/**
 * An error of a {@link LockClient}. Its subclasses tell what the caller can do about it.
 */
public abstract class LockException extends RuntimeException {
  private static final long serialVersionUID = 1;

  private final Problem problem;

  LockException(Problem problem) {
    super(problem.message());
    this.problem = problem;
  }

  /** Returns the HTTP status, or 0 if the error is not a response. */
  public int status() {
    return problem.status;
  }

  /** Returns the sidecar's error code, or an empty string if it sent none. */
  public String code() {
    return problem.code;
  }

  /** Returns the explanation, which may be empty. */
  public String detail() {
    return problem.detail;
  }

  /** Reports whether the same request may succeed later. */
  boolean isTemporary() {
    return status() == 429 || status() == 503;
  }
}
