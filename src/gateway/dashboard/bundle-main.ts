/**
 * The child process that builds the dashboard's bundle. A node of the previous version forks this file after an
 * upgrade: its path, its argument and its message must stay compatible.
 */
import { sendBundle } from '../web/bundling/child.ts';
import type { SignInMethod } from './page.ts';

await sendBundle(async () => (await import('./bundle.ts')).buildBundle(process.argv[2] as SignInMethod));
