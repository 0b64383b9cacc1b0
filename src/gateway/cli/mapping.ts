/** `archipelago volume map`, `unmap` and `mapped`: volumes as block devices and directories of this host. */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import type { VolumeInfoView } from '../../api/admin.ts';
import { volumePath } from '../../api/client.ts';
import { ArchipelagoError, volumeIdIn } from '../../base/index.ts';
import { FILE_SYSTEMS, type FileSystem } from '../../integrations/host-device/file-system-names.ts';
import type { HostDevices, HostDevicesOptions, MappedDevice } from '../../integrations/host-device/host-devices.ts';
import type { HostDeviceDriver } from '../../integrations/host-device/record.ts';
import type { Ask } from '../../integrations/host-device/temporary-volumes.ts';
import { printDiagnostic, type Result, table } from '../../terminal/output.ts';
import { visible } from '../../terminal/text.ts';
import { addLeaf, type Call, type CliSession } from './leaf.ts';
import { checkedName } from './volume-names.ts';

/** `unmap` and `mapped` also work without a node, so they wait for one only briefly. */
const LOOKUP_TIMEOUT_MS = 10_000;

interface MapOptions {
  mount?: string;
  fs?: FileSystem;
  readOnly?: true;
  driver: 'auto' | HostDeviceDriver;
}

export function addMappingCommands(volume: Command, session: CliSession): void {
  addLeaf<MapOptions>(volume, session, {
    usage: 'map <volume>',
    summary: 'Make a volume a block device of this host',
    details:
      'Prints the path of the device, which is the same each time. It stays when daemons restart, and when the volume moves or grows. With --mount its file ' +
      'system is mounted as well. A volume that never had anything on it gets one first; no data is ever written over. A writable mount keeps ' +
      'other hosts from writing to the volume until it is unmapped.',
    options: [
      new Option('--mount <directory>', 'mount it there; an empty directory, or a new one'),
      new Option('--fs <type>', 'its file system; by default the one that it has, else ext4').choices(FILE_SYSTEMS),
      new Option('--read-only', 'let nobody write to it'),
      new Option('--driver <name>', "the kernel's own client, or FUSE and a loop device")
        .choices(['auto', 'nbd', 'fuse'])
        .default('auto'),
    ],
    examples: [
      'volume map disk1',
      'volume map disk1 --mount /srv/disk1',
      'mkfs.btrfs "$(archipelago volume map disk2)"',
    ],
    async run({ args, options, ...call }) {
      const { mount: path, fs: fileSystem = null, driver: wanted } = options;
      if (path === undefined && fileSystem !== null)
        throw new ArchipelagoError('invalid-argument', '--fs says what --mount mounts, and there is no --mount');
      const volume = await call.ask<VolumeInfoView>('GET', volumePath(checkedName(args[0]!)));
      const { id, name } = volume;
      const readOnly = options.readOnly === true || volume.kind === 'snapshot';
      const devices = await hostDevices(call, { driver: wanted });
      if (path === undefined) {
        const { cleanUpFormatting } = await import('../../integrations/host-device/formatting.ts');
        if (!readOnly) await cleanUpFormatting(call.ask, devices, volume);
        const { device, driver } = await devices.attach({ id, name, readOnly });
        return { json: { name, id, device, driver }, text: device };
      }
      const { mountMapped } = await import('../../integrations/host-device/mounted-volumes.ts');
      const { device, driver } = await mountMapped(await call.client(), devices, {
        volume,
        path: resolve(path),
        fileSystem,
        readOnly,
      });
      return { json: { name, id, device, driver, mount: resolve(path) }, text: device };
    },
  });
  addLeaf(volume, session, {
    usage: 'unmap <volume>',
    summary: 'Take the block device of a volume away',
    details:
      'Takes its current name, id:N or its device. Unmounts what `map --mount` has mounted, and releases the volume for other hosts. It is refused while ' +
      'the device is in use, and succeeds for a volume that has none.',
    examples: ['volume unmap disk1', 'volume unmap /dev/nbd0'],
    run: unmap,
  });
  addLeaf(volume, session, {
    usage: 'mapped',
    summary: 'List the volumes that are block devices of this host',
    examples: ['volume mapped', 'volume mapped --json'],
    async run(call) {
      const { findVolume } = await import('../../integrations/host-device/temporary-volumes.ts');
      const withCurrentName = async (mapped: MappedDevice) => {
        // Without a node, the name at the time of mapping is the best there is.
        const volume = await findVolume(briefly(call), `id:${mapped.id}`).catch(() => null);
        return { ...mapped, name: volume?.name ?? mapped.name };
      };
      const devices = await Promise.all((await (await hostDevices(call)).list()).map(withCurrentName));
      return { json: devices, text: deviceTable(devices) };
    },
  });
}

async function unmap(call: Call<object>): Promise<Result> {
  const { releaseMapped, unmountMapped } = await import('../../integrations/host-device/mounted-volumes.ts');
  const devices = await hostDevices({ ask: briefly(call), clock: call.clock });
  const wanted = call.args[0]!;
  const mapped = await devices.list();
  const target = await identify(briefly(call), wanted, mapped);
  const found = mapped.find(({ id }) => id === target?.id);
  if (found !== undefined) {
    await unmountMapped(devices, found);
    await devices.detach(found.id);
  }
  const name = target?.name ?? wanted;
  if (target !== undefined) {
    await releaseMapped(devices, target.id, call.clock, found === undefined ? briefly(call) : null).catch(
      (error: unknown) => {
        const { message } = ArchipelagoError.from(error, 'releasing the volume');
        const remedy = `run \`archipelago volume unmap id:${target.id}\` again when the node is up`;
        printDiagnostic(
          `warning: other hosts may still be unable to mount '${visible(name)}': ${message}; ${remedy}`,
          'warn',
        );
      },
    );
  }
  return {
    json: { name, id: found?.id ?? null, device: found?.device ?? null },
    text: found === undefined ? 'It was not mapped.' : `Unmapped '${visible(name)}' from ${found.device}.`,
  };
}

/**
 * A record has the name at the time of mapping. That name counts only if no node responds, or if the volume was
 * removed.
 */
async function identify(
  ask: Ask,
  wanted: string,
  mapped: readonly MappedDevice[],
): Promise<{ id: string; name: string } | undefined> {
  const exact = mapped.find(({ id, device }) => device === wanted || id === String(volumeIdIn(wanted)));
  if (exact !== undefined || wanted.includes('/')) return exact;
  const { findVolume } = await import('../../integrations/host-device/temporary-volumes.ts');
  const recorded = mapped.filter(({ name }) => name === wanted);
  try {
    const volume = await findVolume(ask, wanted);
    if (volume !== null && mapped.some(({ id }) => id === volume.id)) return volume;
    for (const each of recorded) if ((await findVolume(ask, `id:${each.id}`)) === null) return each;
    return volume ?? undefined;
  } catch (error) {
    if (recorded.length <= 1) return recorded[0];
    const message = `several devices were mapped as '${wanted}', and no node can say which has that name now`;
    throw new ArchipelagoError('unavailable', message, { cause: error, hint: 'name the device' });
  }
}

function briefly({ client }: Pick<Call<object>, 'client'>): Ask {
  return async (method, path, body) => (await client()).call(method, path, body, { timeoutMs: LOOKUP_TIMEOUT_MS });
}

/** What works on devices is loaded for that alone: all other commands begin sooner. */
async function hostDevices(
  { ask, clock }: Pick<Call<object>, 'ask' | 'clock'>,
  options: Partial<HostDevicesOptions> = {},
): Promise<HostDevices> {
  const { openHostDevices } = await import('../../integrations/host-device/host-devices.ts');
  return openHostDevices({ admin: { call: ask }, clock, ...options });
}

function deviceTable(devices: readonly MappedDevice[]): string {
  if (devices.length === 0) return 'No volume is mapped. Map one with `archipelago volume map NAME`.';
  const rows = devices.map(({ name, device, driver, readOnly, mounts, kept }) => [
    name,
    device,
    driver,
    readOnly ? 'read' : 'read, write',
    mounts.join(', ') || '-',
    kept ? 'yes' : 'NO',
  ]);
  return table(['VOLUME', 'DEVICE', 'DRIVER', 'ACCESS', 'MOUNTED', 'KEPT'], rows);
}
