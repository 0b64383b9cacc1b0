/**
 * A read-only loop device on top of a writable device. A read-only bind mount of a device node does not prevent writes;
 * this does.
 */
import { rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import { run } from './programs.ts';
import { readIfPresent } from './record.ts';
import { userOf } from './users.ts';

/** Returns the view, creating it on first use, and updates it to the device's current size. */
export async function attachReadOnlyView(directory: string, id: string, device: string): Promise<string> {
  const known = await viewOf(directory, id, device);
  if (known !== null) {
    await run('losetup', '--set-capacity', known);
    return known;
  }
  const view = await run('losetup', '--find', '--show', '--read-only', '--direct-io=on', device);
  await writeFile(stateFileOf(directory, id), view);
  return view;
}

export async function detachReadOnlyView(directory: string, id: string, device: string): Promise<void> {
  const view = await viewOf(directory, id, device);
  if (view !== null) {
    const user = await userOf(view);
    if (user !== null)
      throw new ArchipelagoError('in-use', `${view}, the read-only view of ${device}, is in use: ${user}`);
    await run('losetup', '--detach', view);
  }
  await rm(stateFileOf(directory, id), { force: true });
}

/** Returns the recorded loop device, or null if there is none or it has been reused for another file. */
async function viewOf(directory: string, id: string, device: string): Promise<string | null> {
  const view = await readIfPresent(stateFileOf(directory, id));
  return view !== null && (await readIfPresent(`/sys/block/${basename(view)}/loop/backing_file`)) === `${device}\n`
    ? view
    : null;
}

function stateFileOf(directory: string, id: string): string {
  return join(directory, `${id}.read-only`);
}
