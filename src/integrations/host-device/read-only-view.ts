/**
 * A read-only loop device on top of a writable device. A read-only bind mount of a device node does not prevent writes;
 * this does.
 */
import { rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import { attributeOf, whilePinned } from './identity.ts';
import { run } from './programs.ts';
import { readIfPresent } from './record.ts';
import { userOf } from './users.ts';

/** Returns the view of a pinned device, creating it on first use, and updates it to the device's current size. */
export async function attachReadOnlyView(directory: string, id: string, device: string): Promise<string> {
  const known = await readIfPresent(stateFileOf(directory, id));
  if (known !== null && (await changeView(known, device, '--set-capacity'))) return known;
  const view = await run('losetup', '--find', '--show', '--read-only', '--direct-io=on', device);
  await writeFile(stateFileOf(directory, id), view);
  return view;
}

export async function refuseUsedView(directory: string, id: string, device: string): Promise<void> {
  const view = await readIfPresent(stateFileOf(directory, id));
  const user = view !== null && (await isViewOf(view, device)) ? await userOf(view) : null;
  if (user !== null)
    throw new ArchipelagoError('in-use', `${view}, the read-only view of ${device}, is in use: ${user}`);
}

/** A view that is open disappears at its last close. `isExpected` checks the identity of `device`. */
export async function detachReadOnlyView(
  directory: string,
  id: string,
  device: string,
  isExpected: () => Promise<boolean>,
): Promise<void> {
  const view = await readIfPresent(stateFileOf(directory, id));
  if (view === null) return;
  await whilePinned(device, isExpected, () => changeView(view, device, '--detach'));
  await rm(stateFileOf(directory, id), { force: true });
}

/** Resolves to false if the loop device is no longer the view. */
async function changeView(view: string, device: string, option: string): Promise<boolean> {
  const change = () => run('losetup', option, view);
  return (await whilePinned(view, () => isViewOf(view, device), change)) !== null;
}

async function isViewOf(view: string, device: string): Promise<boolean> {
  const backingFile = await attributeOf(view, 'loop/backing_file');
  // The path loses its /dev when the mount namespace that created the view ends.
  const isOnDevice = backingFile === device || backingFile === `/${basename(device)}`;
  return isOnDevice && (await attributeOf(view, 'ro')) === '1';
}

function stateFileOf(directory: string, id: string): string {
  return join(directory, `${id}.read-only`);
}
