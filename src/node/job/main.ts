/** A job process. Its arguments are the kind of its job and the version of its parent, in every version. */
import { flushCompileCache } from 'node:module';
import { systemClock } from '../../daemon/clock.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { VERSION } from '../../daemon/version.ts';
import { CHECK_JOBS, NODE_JOBS } from './kinds.ts';

const [name = '', parentVersion] = process.argv.slice(2);
const load = NODE_JOBS[name] ?? CHECK_JOBS[name];
// An upgrade may have replaced the files since the parent checked them. The parent then reports that.
if (parentVersion !== VERSION || load === undefined || !process.connected) process.exit(1);

// I/O that does not complete would delay a normal exit.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
// These signals may reach the whole process group, and the control process handles them. A check must not ignore
// them: it cannot notice the exit of its parent while a dead mount blocks it.
if (name in NODE_JOBS) for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined);

const serve = await load();
// Node would write the cache only at a normal exit.
flushCompileCache();
serve(process, {
  clock: systemClock,
  lowerCpuPriority,
  openNode: async (config) => (await import('./node-access.ts')).openNode(config, name),
});
