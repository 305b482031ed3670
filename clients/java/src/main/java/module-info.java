/**
 * The locksidecar client. Start with {@link io.github.locksidecar.LockClient}.
 */
module io.github.locksidecar {
  exports io.github.locksidecar;
}
