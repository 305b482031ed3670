package io.github.locksidecar;

/** The sidecar or its store is unavailable, or denied access. */
public class UnavailableException extends LockException {
  private static final long serialVersionUID = 1;

  UnavailableException(Problem problem) {
    super(problem);
  }
}
