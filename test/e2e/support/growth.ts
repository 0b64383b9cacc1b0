/** Grows the disk of a running guest as the guide to virtual machines does. */
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import type { DiskOptions, Machine } from '../../../chaos/process/qemu/machine.ts';
import type { Cluster } from './cluster.ts';

export const VM_GUIDE = 'docs/guides/virtual-machines.md';

/** Returns the disk that `volume uri --guest` defines at a node, as the block node `disk`. */
export async function guestDisk(
  cluster: Cluster,
  volume: string,
  node: string,
  flag = '--guest',
): Promise<DiskOptions> {
  const command = ['volume', 'uri', volume, '--node', node, '--format', 'qemu', flag];
  const { uri } = await cluster.json<{ uri: string }>(...command);
  return { options: ['-blockdev', JSON.stringify({ ...JSON.parse(uri), 'node-name': 'disk' })] };
}

/** Sends the guide's monitor commands, and returns the size of the disk in QEMU. */
export async function resizeInQemu(machine: Machine, sizeBytes: number): Promise<number> {
  const [commands] = blocksOf(VM_GUIDE, 'json', 'Grow a disk');
  for (const line of commands!.trim().split('\n')) {
    const command = JSON.parse(line.replace('NODE', 'disk').replace(/(?<="size": )\d+/, String(sizeBytes)));
    await machine.execute(command.execute, command.arguments);
  }
  const [disk] = await machine.execute<{ inserted: { image: { 'virtual-size': number } } }[]>('query-block');
  return disk!.inserted.image['virtual-size'];
}
