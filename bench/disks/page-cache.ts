/** Volumes as block devices of this host, written through its page cache, as by QEMU with `cache=writeback`. */
import { join } from 'node:path';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { readRecord } from '../../src/integrations/host-device/record.ts';
import type { Access } from './backend.ts';

/** Maps the disk at `node` for each measured run. `direct`, the access to that node over NBD, fills it before. */
export function throughPageCache(cluster: Cluster, node: string, direct: Access): Access {
  const directory = join(cluster.directory, 'mapped');
  let mapped: { readonly device: string; readonly helperPid: number } | null = null;
  const volume = (...args: readonly string[]) => {
    const environment = { ARCHIPELAGO_MAPPED: directory, ARCHIPELAGO_SOCKET: cluster.node(node).adminSocket };
    return run(process.execPath, [cluster.launcher, 'volume', ...args, '--json'], { environment });
  };
  return {
    backend: direct.backend,
    target: (disk) =>
      mapped === null
        ? direct.target(disk)
        : { name: disk.name, engine: ['--ioengine=psync', `--filename=${mapped.device}`] },
    pids: (disk) => [...direct.pids(disk), mapped!.helperPid],
    async around({ name }, body) {
      const { id } = JSON.parse(await volume('map', name)) as { id: string };
      try {
        mapped = await readRecord(directory, id);
        return await body();
      } finally {
        mapped = null;
        await volume('unmap', name);
      }
    },
  };
}
