/** Serves one immutable disk that is no volume, such as a backup, on a Unix socket that only its user can access. */
import { ArchipelagoError, type Clock, type Epoch, SECTOR_BYTES, silentLog, type VolumeId } from '../../base/index.ts';
import { type Device, type Extent, MAX_EXTENTS } from '../../volume/index.ts';
import { readOnlyDevice } from './read-only-device.ts';
import { NbdServer } from './server.ts';

/** The server checks the ranges of all requests. */
interface ImmutableDisk {
  readonly sizeBytes: number;
  read(offsetBytes: number, into: Uint8Array): Promise<void>;
  extents(offsetBytes: number, lengthBytes: number, maxExtents: number): Extent[];
}

interface DiskServerOptions {
  readonly path: string;
  /** The second name of the default export. A client that uses it cannot reconnect to another disk. */
  readonly name: string;
  readonly clock: Clock;
  onReadError(error: ArchipelagoError): void;
}

export function serveDisk(disk: ImmutableDisk, options: DiskServerOptions): Promise<NbdServer> {
  const { path, name, clock } = options;
  const device = deviceOf(disk, options);
  const find = (wanted: string) => {
    if (wanted === '' || wanted === name) return device;
    throw new ArchipelagoError('not-found', `this socket serves only ${name}, which is also its default export`);
  };
  const directory = {
    hasDefault: true,
    attach: async (wanted: string) => find(wanted),
    reattach: () => device,
    describe: find,
    names: () => [name],
  };
  return NbdServer.listen({ path }, { directory, clock, log: silentLog, access: { group: null, mode: 0o600 } });
}

function deviceOf(disk: ImmutableDisk, { name, onReadError }: DiskServerOptions): Device {
  const volumeId = 0 as VolumeId;
  return readOnlyDevice({
    volumeId,
    attachment: { volumeId, toldOf: 0 as Epoch },
    readOnly: true,
    sizeBytes: disk.sizeBytes,
    blockSizeBytes: SECTOR_BYTES,
    minBlockBytes: 1,
    submit(io) {
      const fail = (cause: unknown) => {
        const error = ArchipelagoError.from(cause, `reading ${name}`);
        onReadError(error);
        // Other codes have an errno that would blame the request, or make the client reconnect.
        io.done(new ArchipelagoError('io-error', error.message));
      };
      disk.read(io.offset, io.data).then(() => io.done(null), fail);
    },
    extents: async (offset, length, maxExtents = MAX_EXTENTS) => disk.extents(offset, length, maxExtents),
    close: async () => undefined,
  });
}
