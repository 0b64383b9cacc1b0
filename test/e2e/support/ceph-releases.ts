/** Starts a Ceph cluster with the daemons of another Debian release. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { CephOptions } from '../../../chaos/ceph/cluster.ts';
import { run } from './processes.ts';

const CEPH = join(import.meta.dirname, '../../../chaos/ceph/cluster.ts');

/**
 * `root` is a root file system of `hosts/debian`. If it has no Ceph daemons, those of this machine run. `prefix` is a
 * command that enters a network.
 */
export async function startCephOf(
  root: string,
  { hasManager, ...options }: CephOptions & { readonly hasManager?: boolean | undefined },
  prefix: readonly string[] = [],
): Promise<void> {
  const script = `const { startCeph, startManager } = await import(${JSON.stringify(CEPH)});
    const cluster = await startCeph(${JSON.stringify(options)});
    ${hasManager ? 'await startManager(cluster);' : ''}`;
  const usr = join(root, 'usr');
  const system = existsSync(join(usr, 'bin/ceph-osd'))
    ? ['unshare', '--mount', 'sh', '-c', 'mount --bind -o ro "$0" /usr && exec "$@"', usr]
    : [];
  const [program, ...args] = [...prefix, ...system, process.execPath, '--input-type=module', '--eval', script];
  await run(program!, args);
}
