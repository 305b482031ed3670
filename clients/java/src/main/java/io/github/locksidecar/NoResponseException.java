package io.github.locksidecar;

/** No usable response arrived. The sidecar may have executed the request. */
final class NoResponseException extends UnavailableException {
  private static final long serialVersionUID = 1;

  NoResponseException(String url, String detail) {
    super(new Problem("no response from the sidecar at " + url, detail));
  }

  @Override
  boolean isTemporary() {
    return true;
  }
}
