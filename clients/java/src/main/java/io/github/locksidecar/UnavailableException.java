package io.github.locksidecar;

/** The sidecar or its store is unavailable, or denied access. */
public class UnavailableException extends LockException {
  private static final long serialVersionUID = 1;

  /** Creates the exception for a test. */
  public UnavailableException(String message) {
    this(new Problem(message, ""));
  }

  UnavailableException(Problem problem) {
    super(problem);
  }
}
