/**
 * Checks cache coherence: this host must see another host's changes to the shared directory immediately. A mount that
 * caches data, names or listings would hide the previous owner's last writes from a new owner. So one host reads a few
 * files, another host changes them, and the first reads them again.
 */
import {
  closeSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { ArchipelagoError } from '../../base/index.ts';

const OLD = Buffer.alloc(4096, 1);
const NEW = Buffer.alloc(4096, 2);

/** The files of one probe, below the store directory. */
class ProbeFiles {
  readonly directory: string;

  constructor(store: string, id: string) {
    this.directory = `${store}/probe-${id}`;
  }

  /** Overwritten in place, and then extended. */
  get written(): string {
    return `${this.directory}/written`;
  }

  /** Replaced by a rename. */
  get replaced(): string {
    return `${this.directory}/replaced`;
  }

  /** Does not exist at first. */
  get created(): string {
    return `${this.directory}/made`;
  }
}

/**
 * Creates and reads the probe files. `verify` reads them again and returns the kinds of state that were stale; it must
 * be called exactly once.
 */
export function startCoherenceProbe(store: string, id: string): { verify(): string[] } {
  const place = new ProbeFiles(store, id);
  let fd: number | null = null;
  const found = Buffer.alloc(OLD.byteLength);
  const end = () => {
    if (fd !== null) closeSync(fd);
    fd = null;
    rmSync(place.directory, { recursive: true, force: true });
  };
  try {
    mkdirSync(place.directory, { mode: 0o700 });
    for (const path of [place.written, place.replaced]) writeFileSync(path, OLD, { mode: 0o600 });
    fd = openSync(place.written, 'r');
    readSync(fd, found, 0, found.byteLength, 0);
    readFileSync(place.replaced);
    readdirSync(place.directory);
    statSync(place.created, { throwIfNoEntry: false });
  } catch (error) {
    end();
    throw ArchipelagoError.from(error, `probing the mount of ${store}`);
  }
  return {
    verify() {
      try {
        const old: string[] = [];
        readSync(fd!, found, 0, found.byteLength, 0);
        if (!found.equals(NEW)) old.push('data');
        if (fstatSync(fd!).size !== 2 * NEW.byteLength) old.push('sizes');
        if (!readFileSync(place.replaced).equals(NEW)) old.push('files that replace others');
        if (!readdirSync(place.directory).includes('made')) old.push('listings');
        if (statSync(place.created, { throwIfNoEntry: false }) === undefined) old.push('names');
        return old;
      } catch (error) {
        throw ArchipelagoError.from(error, `probing the mount of ${store}`);
      } finally {
        end();
      }
    },
  };
}

/** Changes the probe files. Another host calls this between the two reads. */
export function changeProbeFiles(store: string, id: string): void {
  const place = new ProbeFiles(store, id);
  try {
    const fd = openSync(place.written, 'rs+');
    try {
      writeSync(fd, NEW, 0, NEW.byteLength, 0);
      writeSync(fd, NEW, 0, NEW.byteLength, NEW.byteLength);
    } finally {
      closeSync(fd);
    }
    writeFileSync(`${place.replaced}.new`, NEW, { mode: 0o600 });
    renameSync(`${place.replaced}.new`, place.replaced);
    writeFileSync(place.created, '', { mode: 0o600 });
  } catch (error) {
    throw ArchipelagoError.from(error, `changing another host's probe files in ${store}`);
  }
}
