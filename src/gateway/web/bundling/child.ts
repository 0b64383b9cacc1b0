/** A child process builds a bundle, so that the work neither blocks a node's event loop nor stays in its heap. */
import type { Bundle } from './compile.ts';

/** Sends the bundle or a problem to the parent, and exits. `build` must import the compiler dynamically. */
export async function sendBundle(build: () => Promise<Bundle>): Promise<void> {
  // esbuild reads both settings when it is loaded. It cannot start in a directory that was removed or is forbidden.
  process.chdir(import.meta.dirname);
  // It then runs its program once and waits for the exit. Its usual service would outlive this process, and stay a
  // zombie in a container without an init process.
  process.env['ESBUILD_WORKER_THREADS'] = '0';
  process.send!(await build().catch((error: Error) => error.message), () => process.exit());
}
