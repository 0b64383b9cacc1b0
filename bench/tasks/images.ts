/** Imports, exports and copies over NBD, on a directory store. */
import { randomBytes, randomInt } from 'node:crypto';
import { closeSync, ftruncateSync, mkdirSync, openSync, rmSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../chaos/process/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { Nbdkit } from '../disks/file-peers.ts';
import { writeImage } from '../support/image.ts';
import { createDirectory } from '../support/interruptible.ts';
import { archipelago, type PrepareTasks, type Task } from './task.ts';

const MIB = 2 ** 20;
const PAGE_BYTES = 4096;

export const prepareImages: PrepareTasks = async ({ atEnd }, scale) => {
  const directory = createDirectory(atEnd);
  const cluster = await startCluster(atEnd, '--nodes', '1');
  const nbdkit = new Nbdkit(join(directory, 'nbdkit'), atEnd);
  const denseMib = 16 * Math.ceil(32 * scale);
  const scatteredMib = Math.ceil(8192 * scale);
  const inputs = { small: '16 MiB', dense: `${denseMib} MiB`, scattered: `a page in each MiB of ${scatteredMib}` };
  writeImage(join(directory, 'small'), 16, 16);
  writeImage(join(directory, 'dense'), denseMib, denseMib);
  writeScatteredImage(join(directory, 'scattered'), scatteredMib);
  await run('sync', ['--file-system', directory]);

  async function tasksFor(input: string, title: string, round: number): Promise<Task[]> {
    const image = join(directory, input);
    const [imported, copied] = [`${input}-${round}`, `${input}-nbd-${round}`];
    const { size } = statSync(image);
    await cluster.createVolume(copied, `${size}`, 'n1');
    const uris = { ours: cluster.uri(copied, 'n1'), peer: nbdkit.uri(await nbdkit.create(size)) };
    const overNbd = (name: string, program: string, args: (uri: string) => string[]): Task => ({
      name: `${name}: ${title}`,
      ours: () => run(program, args(uris.ours)),
      peer: () => run(program, args(uris.peer)),
    });
    const copies = join(directory, `${input}-copies`);
    rmSync(copies, { recursive: true, force: true });
    mkdirSync(copies);
    const exportAs = (format: string): Task => ({
      name: `export as ${format}: ${title}`,
      ours: () => archipelago(cluster, 'volume', 'export', imported, join(copies, `ours.${format}`)),
      peer: () => convert(image, format, join(copies, `peer.${format}`)),
    });
    return [
      {
        name: `import: ${title}`,
        ours: () => archipelago(cluster, 'volume', 'import', image, imported, '--format', 'raw'),
        peer: () => convert(image, 'raw', join(copies, 'imported')),
      },
      exportAs('raw'),
      exportAs('qcow2'),
      overNbd('nbdcopy in', 'nbdcopy', (uri) => ['--flush', image, uri]),
      overNbd('nbdcopy out', 'nbdcopy', (uri) => [uri, 'null:']),
      overNbd('nbdinfo --map', 'nbdinfo', (uri) => ['--map', uri]),
    ];
  }

  return async (round) => {
    const tasks: Task[] = [];
    for (const [input, title] of Object.entries(inputs)) tasks.push(...(await tasksFor(input, title, round)));
    return tasks;
  };
};

async function convert(source: string, format: string, destination: string): Promise<void> {
  await run('qemu-img', ['convert', '-f', 'raw', '-O', format, source, destination]);
  await run('sync', [destination]);
}

function writeScatteredImage(path: string, sizeMib: number): void {
  const file = openSync(path, 'w');
  for (let mib = 0; mib < sizeMib; mib++)
    writeSync(file, randomBytes(PAGE_BYTES), 0, PAGE_BYTES, mib * MIB + randomInt(MIB / PAGE_BYTES) * PAGE_BYTES);
  ftruncateSync(file, sizeMib * MIB);
  closeSync(file);
}
