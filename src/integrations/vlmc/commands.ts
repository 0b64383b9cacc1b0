/**
 * The `vlmc` commands. Their output and error messages match the original's word for word, because scripts parse them.
 */

import type { CloneView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { cloneOrigin, parseOrigin } from '../../api/client/clone-origin.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { NbdClient } from '../../nbd/client.ts';
import { warn } from '../../terminal/output.ts';
import { visible } from '../../terminal/text.ts';
import type { HostDevices } from '../host-device/host-devices.ts';
import type { Arguments } from './arguments.ts';
import { hashOf } from './hash.ts';

const MIB = 1 << 20;
const MIN_NAME_LENGTH = 6;
/** Names that the original reserved for internal use. */
const RESERVED = /^archip_|_lock$|_[\da-f]{16}/;

export interface Tools {
  readonly api: AdminRequest;
  readonly devices: HostDevices;
  readonly warn: (text: string) => void;
}

/** Resolves to the command's standard output. */
type Command = (args: Arguments, tools: Tools) => Promise<string>;

export const COMMANDS: Readonly<Record<string, Command>> = {
  async create({ name, size, snap, format, account }, { api, warn }) {
    checkLength(name);
    if (size === undefined && snap === undefined) throw refusal('At least one of the size/snap args must be provided');
    checkName(name);
    const body = { name, account, size: size ? size * MIB : undefined };
    const create = async (): Promise<Partial<CloneView>> => {
      const origin = parseOrigin(snap, format);
      if (origin !== null) return cloneOrigin(api, origin, body);
      // The node rejects a missing size, as after `--size 0`.
      return api('createVolume', { body: body as typeof body & { size: number } });
    };
    const created = await withFailureMessage('creation', create());
    if (created.accountInherited) warn(`${name} belongs to account ${created.account}, as its snapshot does\n`);
    // Clones of snapshots keep the original's empty standard error.
    if (created.originId === null) for (const warning of created.warnings ?? []) warn(`warning: ${visible(warning)}\n`);
    return '';
  },

  async snapshot({ name, snap_name: snapshot }, { api }) {
    checkLength(name);
    checkName(name);
    checkName(snapshot, 'snapshot');
    await withFailureMessage('snapshot', api('snapshotVolume', { name, body: { name: snapshot } }));
    return `Snapshot name: ${snapshot}\n`;
  },

  async rename({ name, newname }, { api, devices }) {
    checkLength(name);
    checkLength(newname, 'New name');
    if ((await deviceOf(devices, name)) !== null) throw refusal('Cannot rename a mapped resource');
    checkName(name);
    checkName(newname, 'new');
    const { warnings } = await withFailureMessage('rename', api('renameVolume', { name, body: { name: newname } }));
    warn(warnings);
    return `Renamed ${name} to ${newname}\n`;
  },

  list,
  ls: list,
  remove,
  rm: remove,

  async resize({ name, size }, { api }) {
    if (size === undefined) throw refusal('The new size must be provided');
    await withFailureMessage('resize', api('resizeVolume', { name, body: { size: size * MIB } }));
    return '';
  },

  async info({ name }, { api }) {
    checkLength(name);
    checkName(name);
    const { size } = await withFailureMessage('info', api('volumeInfo', { name }));
    return `Volume ${name}: size: ${size}\n`;
  },

  async map({ name, readonly: readOnly }, { api, devices, warn }) {
    checkName(name);
    const known = await deviceOf(devices, name);
    if (known !== null) throw refusal(`Volume ${name} already mapped on device ${known}`);
    const attached = async () => {
      const { id, kind } = await api('volumeInfo', { name });
      return devices.attach({ id, name, readOnly: readOnly || kind === 'snapshot' });
    };
    const { device } = await attached().catch((error: unknown) =>
      Promise.reject(failure(`${name}: Cannot map volume '${name}'.`, error)),
    );
    // The original prints the device on standard error too.
    warn(`${device}\n`);
    return '';
  },

  async unmap({ name: device }, { devices, warn: printWarning }) {
    const mapped = (await devices.list()).find((each) => each.device === device);
    if (mapped === undefined) {
      // The helper of a stale record may keep its volume in use.
      for (const stale of await devices.listStale()) if (stale.device === device) await devices.detach(stale.id);
      throw refusal(`${device}: Device doesn't exist`);
    }
    if (mapped.mounts.length > 0) throw refusal(`${device}: Device is mounted. Cannot unmap device.`);
    try {
      if (!(await devices.writeBack(mapped.id)))
        printWarning(`warning: writes to ${device} have failed, and are lost\n`);
      await devices.detach(mapped.id);
    } catch (error) {
      throw failure(`${device}: Device is busy.`, error);
    }
    return '';
  },

  async showmapped(_args, { devices }) {
    const mapped = await devices.list();
    if (mapped.length === 0) return 'No volumes mapped\n\n';
    const lines = mapped.map(({ name, device }) => `${/\d*$/.exec(device)?.[0]}\t${name}\t${device}\n`);
    return `id\timage\t\tdevice\n${lines.join('')}`;
  },

  open: lockCommand('open', 'Volume opened', (api, name) =>
    api('openVolume', { name, body: { shared: false, sticky: true } }),
  ),
  close: lockCommand('close', 'Volume closed', (api, name) => api('closeVolume', { name })),
  lock: lockCommand('lock', 'Volume locked', (api, name) => api('lockVolume', { name })),

  unlock: lockCommand('unlock', 'Volume unlocked', unlock),

  async hash({ name }, { api }) {
    checkLength(name);
    checkName(name);
    const hashed = async () => {
      const { kind } = await api('volumeInfo', { name });
      if (kind !== 'snapshot')
        throw new ArchipelagoError('conflict', `'${name}' is a volume, whose hash may change`, {
          hint: 'take a snapshot of it',
        });
      const { uri } = await api('volumeUri', { name });
      const client = await NbdClient.connect(uri);
      return hashOf(client).finally(() => client.close());
    };
    return `Hash name: ${await withFailureMessage('hash', hashed())}\n`;
  },
};

async function list(_args: Arguments, { api }: Tools): Promise<string> {
  return (await api('listVolumes')).map(({ name }) => `${name}\n`).join('');
}

async function remove({ name }: Arguments, { api, devices }: Tools): Promise<string> {
  checkName(name);
  const device = await deviceOf(devices, name);
  if (device !== null) throw refusal(`Volume ${name} mapped on device ${device}`);
  await withFailureMessage('removal', api('removeVolume', { name }));
  return '';
}

/** Opens and locks belong to the local node, as the original's belonged to a host. */
function lockCommand(
  operation: string,
  done: string,
  send: (api: AdminRequest, name: string, force: boolean) => Promise<unknown>,
): Command {
  return async ({ name, force }, { api }) => {
    checkLength(name);
    checkName(name);
    await withFailureMessage(operation, send(api, name, force));
    return `${done}\n`;
  };
}

/** In the original an open volume was also locked, so this releases both. */
async function unlock(api: AdminRequest, name: string, force: boolean): Promise<void> {
  const { hold } = await api('volumeInfo', { name });
  if (hold.mode === 'exclusive' || hold.mode === 'shared') {
    const { mode } = await api('closeVolume', { name, query: { ifOpen: force } });
    if (!force || mode === null) return;
  }
  await api('unlockVolume', { name, body: { force } });
}

async function deviceOf(devices: HostDevices, volume: string): Promise<string | null> {
  return (await devices.list()).find(({ name }) => name === volume)?.device ?? null;
}

function checkLength(name: string, what = 'Name'): void {
  if (name.length < MIN_NAME_LENGTH) throw refusal(`${what} should have at least len ${MIN_NAME_LENGTH}`);
}

function checkName(name: string, what = 'volume'): void {
  if (RESERVED.test(name)) throw refusal(`Invalid ${what} name`);
}

function withFailureMessage<Value>(what: string, work: Promise<Value>): Promise<Value> {
  return work.catch((error: unknown) => Promise.reject(failure(`vlmc ${what} failed`, error)));
}

function refusal(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}

function failure(message: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError(ArchipelagoError.from(cause, message).code, message, { cause });
}
