/**
 * The `vlmc` commands. Their output and error messages match the original's word for word, because scripts parse them.
 */

import type { CloneView, LockView, UriView, VolumeInfoView, VolumeView } from '../../api/admin.ts';
import { type AdminClient, condition, volumePath } from '../../api/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { NbdClient } from '../../gateway/nbd/client.ts';
import type { HostDevices } from '../host-device/host-devices.ts';
import type { Given } from './arguments.ts';
import { hashOf } from './hash.ts';

const MIB = 1 << 20;
const MIN_NAME_LENGTH = 6;
/** Names that the original reserved for internal use. */
const RESERVED = /^archip_|_lock$|_[\da-f]{16}/;

export interface Tools {
  readonly ask: AdminClient['call'];
  readonly devices: HostDevices;
  readonly warn: (text: string) => void;
}

/** Resolves to the command's standard output. */
type Command = (given: Given, tools: Tools) => Promise<string>;

export const COMMANDS: Readonly<Record<string, Command>> = {
  async create({ name, size, snap, account }, { ask, warn }) {
    checkLength(name);
    if (size === undefined && snap === undefined) throw refusal('At least one of the size/snap args must be provided');
    checkName(name);
    const body = { name, account, ...(size ? { size: size * MIB } : {}) };
    const path = snap ? `/v1/snapshots/${encodeURIComponent(snap)}/clone` : '/v1/volumes';
    const made = await doing('creation', ask<Partial<CloneView>>('POST', path, body));
    if (made.accountInherited) warn(`${name} belongs to account ${made.account}, as its snapshot does\n`);
    return '';
  },

  async snapshot({ name, snap_name: snapshot }, { ask }) {
    checkLength(name);
    checkName(name);
    checkName(snapshot, 'snapshot');
    await doing('snapshot', ask('POST', volumePath(name, 'snapshot'), { name: snapshot }));
    return `Snapshot name: ${snapshot}\n`;
  },

  async rename({ name, newname }, { ask, devices }) {
    checkLength(name);
    checkLength(newname, 'New name');
    if ((await deviceOf(devices, name)) !== null) throw refusal('Cannot rename a mapped resource');
    checkName(name);
    checkName(newname, 'new');
    await doing('rename', ask('POST', volumePath(name, 'rename'), { name: newname }));
    return `Renamed ${name} to ${newname}\n`;
  },

  list,
  ls: list,
  remove,
  rm: remove,

  async resize({ name, size }, { ask }) {
    if (size === undefined) throw refusal('The new size must be provided');
    await doing('resize', ask('POST', volumePath(name, 'resize'), { size: size * MIB }));
    return '';
  },

  async info({ name }, { ask }) {
    checkLength(name);
    checkName(name);
    const { size } = await doing('info', ask<VolumeView>('GET', volumePath(name)));
    return `Volume ${name}: size: ${size}\n`;
  },

  async map({ name, readonly: readOnly }, { ask, devices, warn }) {
    checkName(name);
    const known = await deviceOf(devices, name);
    if (known !== null) throw refusal(`Volume ${name} already mapped on device ${known}`);
    const attached = async () => {
      const { id, kind } = await ask<VolumeView>('GET', volumePath(name));
      return devices.attach({ id, name, readOnly: readOnly || kind === 'snapshot' });
    };
    const { device } = await attached().catch((error: unknown) =>
      Promise.reject(failure(`${name}: Cannot map volume '${name}'.`, error)),
    );
    // The original prints the device on standard error too.
    warn(`${device}\n`);
    return '';
  },

  async unmap({ name: device }, { devices }) {
    const mapped = (await devices.list()).find((each) => each.device === device);
    if (mapped === undefined) throw refusal(`${device}: Device doesn't exist`);
    if (mapped.mounts.length > 0) throw refusal(`${device}: Device is mounted. Cannot unmap device.`);
    await devices
      .detach(mapped.id)
      .catch((error: unknown) => Promise.reject(failure(`${device}: Device is busy.`, error)));
    return '';
  },

  async showmapped(_given, { devices }) {
    const mapped = await devices.list();
    if (mapped.length === 0) return 'No volumes mapped\n\n';
    const lines = mapped.map(({ name, device }) => `${/\d*$/.exec(device)?.[0]}\t${name}\t${device}\n`);
    return `id\timage\t\tdevice\n${lines.join('')}`;
  },

  open: holding('open', { shared: false, sticky: true }, 'Volume opened'),
  close: holding('close', undefined, 'Volume closed'),
  lock: holding('lock', undefined, 'Volume locked'),

  async unlock({ name, force }, { ask }) {
    checkLength(name);
    checkName(name);
    await doing('unlock', unlock(ask, name, force));
    return 'Volume unlocked\n';
  },

  async hash({ name }, { ask }) {
    checkLength(name);
    checkName(name);
    const hashed = async () => {
      const { kind } = await ask<VolumeView>('GET', volumePath(name));
      if (kind !== 'snapshot')
        throw new ArchipelagoError('conflict', `'${name}' is a volume, whose hash may change`, {
          hint: 'take a snapshot of it',
        });
      const { uri } = await ask<UriView>('GET', volumePath(name, 'uri'));
      const client = await NbdClient.connect(uri);
      return hashOf(client).finally(() => client.close());
    };
    return `Hash name: ${await doing('hash', hashed())}\n`;
  },
};

async function list(_given: Given, { ask }: Tools): Promise<string> {
  return (await ask<VolumeView[]>('GET', '/v1/volumes')).map(({ name }) => `${name}\n`).join('');
}

async function remove({ name }: Given, { ask, devices }: Tools): Promise<string> {
  checkName(name);
  const device = await deviceOf(devices, name);
  if (device !== null) throw refusal(`Volume ${name} mapped on device ${device}`);
  await doing('removal', ask('DELETE', volumePath(name)));
  return '';
}

/** Opens and locks belong to the local node, as the original's belonged to a host. */
function holding(operation: string, body: object | undefined, done: string): Command {
  return async ({ name }, { ask }) => {
    checkLength(name);
    checkName(name);
    await doing(operation, ask('POST', volumePath(name, operation), body));
    return `${done}\n`;
  };
}

/** In the original an open volume was also locked, so this releases both. */
async function unlock(ask: Tools['ask'], name: string, force: boolean): Promise<void> {
  const { hold } = await ask<VolumeInfoView>('GET', volumePath(name));
  if (hold.mode === 'exclusive' || hold.mode === 'shared') {
    const { mode } = await ask<LockView>('POST', volumePath(name, 'close') + condition('ifOpen', force || undefined));
    if (!force || mode === null) return;
  }
  await ask('POST', volumePath(name, 'unlock'), { force });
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

function doing<Value>(what: string, work: Promise<Value>): Promise<Value> {
  return work.catch((error: unknown) => Promise.reject(failure(`vlmc ${what} failed`, error)));
}

function refusal(message: string): ArchipelagoError {
  return new ArchipelagoError('invalid-argument', message);
}

function failure(message: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError(ArchipelagoError.from(cause, message).code, message, { cause });
}
