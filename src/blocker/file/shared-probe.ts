/**
 * Checks cache coherence: this host must see another host's changes to the shared directory immediately. A mount that
 * caches data, names or listings would hide the previous owner's last writes from a new owner. So one host reads a few
 * files, another host changes them, and the first reads them again.
 *
 * Reading one property can refresh the cache of another: a listing updates the names in it, and a read updates the
 * size. Each property therefore has a directory of its own. All have the same files, which every version can change.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, forEachBounded, isSystemError } from '../../base/index.ts';
import { usingReserve } from './reserve/files.ts';
import { releasePiece, releasePieceLater } from './reserve/pieces.ts';
import { closeFile, openFile } from './system/durability.ts';
import { type FileSystem, systemFiles } from './system/file-system.ts';
import { readWhole, sizeOf, writeAll } from './system/transfer.ts';

const OLD = Buffer.alloc(4096, 1);
const NEW = Buffer.alloc(4096, 2);
const PRIVATE = { mode: 0o600 };

/** Overwritten in place, and then extended. */
const WRITTEN = 'written';
/** Replaced by a rename. */
const REPLACED = 'replaced';
/** Does not exist at first. */
const CREATED = 'made';

/** Resolves to true if the change is visible. `fd` is a descriptor of `WRITTEN` from before the change. */
type SeesChange = (files: FileSystem, directory: string, fd: number) => Promise<boolean>;

const PROPERTIES: Readonly<Record<string, SeesChange>> = {
  data: (files, _, fd) =>
    new Promise((resolve, reject) => {
      const found = Buffer.alloc(NEW.byteLength);
      readWhole(files, fd, found, found.byteLength, 0, (error) => (error ? reject(error) : resolve(found.equals(NEW))));
    }),
  sizes: async (files, _, fd) => (await sizeOf(files, fd)) === 2 * NEW.byteLength,
  'files that replace others': async (files, directory) =>
    (await files.promises.readFile(`${directory}/${REPLACED}`)).equals(NEW),
  listings: async (files, directory) => (await files.promises.readdir(directory)).includes(CREATED),
  names: (files, directory) =>
    files.promises.stat(`${directory}/${CREATED}`).then(
      () => true,
      (error: unknown) => (isSystemError(error, 'ENOENT') ? false : Promise.reject(error)),
    ),
};

export interface CoherenceProbe {
  /** The other host must call `changeProbeFiles` with each of these. */
  readonly ids: readonly string[];
  /** Returns the properties that are stale, and removes the files. It must be called exactly once. */
  verify(): Promise<string[]>;
}

const directoryOf = (store: string, id: string) => `${store}/probe-${id}`;

/** A node must be able to start on a full store. */
function probeFiles(store: string): FileSystem {
  return usingReserve(
    systemFiles,
    () => releasePiece(store, 0),
    () => releasePieceLater(store, 0),
  );
}

/** Creates the probe files, and reads them so that a caching mount retains them. */
export async function startCoherenceProbe(
  store: string,
  id: string,
  files = probeFiles(store),
): Promise<CoherenceProbe> {
  const probes = Object.entries(PROPERTIES).map(([property, seesChange], index) => {
    const own = `${id}-${index}`;
    return { property, seesChange, id: own, directory: directoryOf(store, own), fd: -1, isFresh: false };
  });
  const forEach = (work: (probe: (typeof probes)[number]) => Promise<unknown>) =>
    forEachBounded(probes, probes.length, work).catch((error: unknown) => {
      throw ArchipelagoError.from(error, `probing the mount of ${store}`);
    });
  const end = () =>
    forEach(async ({ fd, directory }) => {
      if (fd >= 0) await closeFile(files, fd);
      await files.promises.rm(directory, { recursive: true, force: true });
    }).catch(() => {
      // A caching mount cannot remove the files that it does not see. That must not hide the result.
    });
  try {
    await forEach(async (probe) => {
      await files.promises.mkdir(probe.directory, { mode: 0o700 });
      for (const name of [WRITTEN, REPLACED])
        await files.promises.writeFile(`${probe.directory}/${name}`, OLD, PRIVATE);
      probe.fd = await openFile(files, `${probe.directory}/${WRITTEN}`, constants.O_RDONLY);
    });
    await forEach(({ seesChange, directory, fd }) => seesChange(files, directory, fd));
  } catch (error) {
    await end();
    throw error;
  }
  return {
    ids: probes.map((probe) => probe.id),
    async verify() {
      await forEach(async (probe) => {
        probe.isFresh = await probe.seesChange(files, probe.directory, probe.fd).catch((error: unknown) => {
          // The mount has cached the handle of a file that has been replaced.
          if (isSystemError(error, 'ESTALE')) return false;
          throw error;
        });
      }).finally(end);
      return probes.filter(({ isFresh }) => !isFresh).map(({ property }) => property);
    },
  };
}

/** Changes the files of one property. Another host calls this between the two reads. */
export async function changeProbeFiles(store: string, id: string): Promise<void> {
  const files = probeFiles(store);
  const directory = directoryOf(store, id);
  try {
    const fd = await openFile(files, `${directory}/${WRITTEN}`, constants.O_RDWR | constants.O_SYNC);
    try {
      await writeAll(files, fd, Buffer.concat([NEW, NEW]), 0);
    } finally {
      await closeFile(files, fd);
    }
    await files.promises.writeFile(`${directory}/${REPLACED}.new`, NEW, PRIVATE);
    await files.promises.rename(`${directory}/${REPLACED}.new`, `${directory}/${REPLACED}`);
    await files.promises.writeFile(`${directory}/${CREATED}`, '', PRIVATE);
  } catch (error) {
    throw ArchipelagoError.from(error, `changing another host's probe files in ${store}`);
  }
}
