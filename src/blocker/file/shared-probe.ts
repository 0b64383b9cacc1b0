/**
 * Looks whether this host sees at once what another one does in the directory that they share. A mount that keeps data,
 * names or listings in memory would show an owner the state before its predecessor's last writes. So one host looks at
 * a few files, another one changes them, and the first looks again.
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

/** The files of one attempt, below the store's directory. */
class Place {
  readonly directory: string;

  constructor(store: string, id: string) {
    this.directory = `${store}/probe-${id}`;
  }

  /** Written in place, and then made longer. */
  get written(): string {
    return `${this.directory}/written`;
  }

  /** Another file takes its name. */
  get replaced(): string {
    return `${this.directory}/replaced`;
  }

  /** Not there at first. */
  get made(): string {
    return `${this.directory}/made`;
  }
}

/** Begins with the first look; `judge` is the second one, and names what was still old. To be called once. */
export function lookAtShared(store: string, id: string): { judge(): string[] } {
  const place = new Place(store, id);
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
    statSync(place.made, { throwIfNoEntry: false });
  } catch (error) {
    end();
    throw ArchipelagoError.from(error, `trying the mount of ${store}`);
  }
  return {
    judge() {
      try {
        const old: string[] = [];
        readSync(fd!, found, 0, found.byteLength, 0);
        if (!found.equals(NEW)) old.push('data');
        if (fstatSync(fd!).size !== 2 * NEW.byteLength) old.push('sizes');
        if (!readFileSync(place.replaced).equals(NEW)) old.push('files that replace others');
        if (!readdirSync(place.directory).includes('made')) old.push('listings');
        if (statSync(place.made, { throwIfNoEntry: false }) === undefined) old.push('names');
        return old;
      } catch (error) {
        throw ArchipelagoError.from(error, `trying the mount of ${store}`);
      } finally {
        end();
      }
    },
  };
}

/** What another host does between the two looks. */
export function changeShared(store: string, id: string): void {
  const place = new Place(store, id);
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
    writeFileSync(place.made, '', { mode: 0o600 });
  } catch (error) {
    throw ArchipelagoError.from(error, `changing what another host looks at in ${store}`);
  }
}
