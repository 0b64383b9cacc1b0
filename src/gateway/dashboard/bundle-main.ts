/**
 * The child process that builds the bundle, sends it to its parent and exits, so that the work neither blocks a node's
 * event loop nor stays in its heap. A node of the previous version forks this file after an upgrade: its path, its
 * argument and its message must stay compatible.
 */
import type { Bundle } from './bundle.ts';
import type { SignInMethod } from './page.ts';

async function bundleOrProblem(): Promise<Bundle | string> {
  try {
    // esbuild reads both settings when it is loaded. It cannot start in a directory that was removed or is forbidden.
    process.chdir(import.meta.dirname);
    // It then runs its program once and waits for the exit. Its usual service would outlive this process, and stay a
    // zombie in a container without an init process.
    process.env['ESBUILD_WORKER_THREADS'] = '0';
    const { buildBundle } = await import('./bundle.ts');
    return buildBundle(process.argv[2] as SignInMethod);
  } catch (error) {
    return (error as Error).message;
  }
}

process.send!(await bundleOrProblem(), () => process.exit());
