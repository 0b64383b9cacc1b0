/**
 * The child process that builds the bundle, sends it to its parent and exits. The work would block a node's event loop
 * for too long, and a worker thread would leave 50 MiB in the node's heap.
 */
import { type Bundle, buildBundle } from './bundle.ts';
import type { SignInMethod } from './page.ts';

function bundleOrProblem(): Bundle | string {
  try {
    return buildBundle(process.argv[2] as SignInMethod);
  } catch (error) {
    return (error as Error).message;
  }
}

process.send!(bundleOrProblem(), () => process.exit());
