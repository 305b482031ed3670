package io.github.locksidecar;

// The client cannot reject work that returns a future, because an overload for it would make
// lambdas such as lock -> send(invoice) ambiguous.

/**
 * Code that runs under a lock.
 *
 * @param <E> the checked exception that the code can throw
 */
@FunctionalInterface
public interface Work<E extends Exception> {
  /** Does the work. The caller releases the lock afterwards. */
  void run(Lock lock) throws E, InterruptedException;
}
