/**
 * The file system calls of one simulated process. Asynchronous calls complete late and in any order. Calls can be
 * partial, fail with injected errors, and die with the process.
 */
import { constants } from 'node:fs';
import { assert, Prng } from '../../../src/base/index.ts';
import type { FileSystem } from '../../../src/blocker/file/system/file-system.ts';
import { NoMarkerError } from '../../../src/blocker/file/system/syncfs-command.ts';
import { SECTOR, SimFile } from '../volume/file.ts';
import { Directory, type FileDisk, type Node } from './disk.ts';

const { O_CREAT, O_DIRECTORY, O_DSYNC, O_EXCL, O_TRUNC } = constants;
const BLOCK_BYTES = 4096;
const DISK_BLOCKS = 1 << 20;

export interface CallFaults {
  /** The failure probability of calls that allocate space. */
  noSpace: number;
  /** The failure probability of reads and writes. */
  ioError: number;
  /** The failure probability of syncs. The affected pages are marked clean, although they are not on the disk. */
  syncError: number;
  /** The probability that a write to a journal takes effect, and fails nevertheless, as it can on a file server. */
  ambiguousAppend?: number;
  /** A further failure probability of reads alone. */
  readError?: number;
}

interface Opened {
  readonly node: Node;
  readonly path: string;
  /** True if writes through this descriptor are durable when they complete. */
  readonly isSynchronous: boolean;
  /** The number of write-back errors already reported to this descriptor. */
  errorsReported: number;
  /** The same for the errors of the whole file system. */
  fileSystemErrorsReported: number;
}

interface Call {
  /** Executes the call and returns the function that delivers its result. */
  readonly begin: () => () => void;
}

export class FileCalls implements FileSystem {
  readonly faults: CallFaults = { noSpace: 0, ioError: 0, syncError: 0 };
  readonly prng: Prng;
  readonly bootId: string;
  private readonly disk: FileDisk;
  private readonly descriptors = new Map<number, Opened>();
  /** Files whose data may exist only in this host's page cache. */
  private readonly cached = new Set<SimFile>();
  private readonly waiting: (Call | (() => void))[] = [];
  /** File system syncs. They run as child processes, which survive a crash of this process. */
  private readonly programs = new Set<() => void>();
  private nextFd = 3;
  private made = 0;
  private dead = false;

  constructor(disk: FileDisk, seed: number, bootId = `boot ${disk.boot}`) {
    this.disk = disk;
    this.prng = new Prng(seed);
    this.bootId = bootId;
  }

  /** Advances a random in-flight call. Returns false if there is none. */
  step(): boolean {
    const { waiting, prng } = this;
    if (waiting.length === 0) return false;
    const at = prng.below(waiting.length);
    const call = waiting[at] as Call | (() => void);
    waiting[at] = waiting.at(-1) as Call;
    waiting.pop();
    if (typeof call === 'function') call();
    else {
      const tell = call.begin();
      // The result may be delivered later, after other calls have run.
      if (prng.chance(0.5)) tell();
      else waiting.push(tell);
    }
    return true;
  }

  /** Kills the process. In-flight calls may still take effect, but deliver no result. */
  die(): void {
    for (const call of this.waiting.splice(0)) if (typeof call !== 'function' && this.prng.chance(0.5)) call.begin();
    for (const program of this.programs) {
      try {
        program();
      } catch {
        // No caller is left to receive the error, and the marker file stays.
      }
    }
    for (const fd of [...this.descriptors.keys()]) this.closeSync(fd);
    this.dead = true;
  }

  /** Kills the process and its host. The disk belongs to a file server. */
  dieWithHost(): void {
    this.die();
    for (const file of this.cached) file.losePower(this.prng);
  }

  // ---- names ----

  private find(path: string): Node {
    assert(!this.dead, 'a dead process makes no calls');
    let node: Node = this.disk.root;
    for (const name of path.split('/')) {
      if (name === '') continue;
      const next: Node | undefined = node instanceof Directory ? node.entries.get(name) : undefined;
      if (next === undefined) throw failure('ENOENT', path);
      node = next;
    }
    return node;
  }

  private directory(path: string): Directory {
    const found = this.find(path);
    if (!(found instanceof Directory)) throw failure('ENOTDIR', path);
    return found;
  }

  private place(path: string): { readonly directory: Directory; readonly name: string } {
    const at = path.lastIndexOf('/');
    try {
      return { directory: this.directory(path.slice(0, at)), name: path.slice(at + 1) };
    } catch (error) {
      throw failure((error as NodeJS.ErrnoException).code ?? '', path);
    }
  }

  private allocateSpace(path: string): void {
    if (this.prng.chance(this.faults.noSpace)) throw failure('ENOSPC', path);
  }

  readdirSync(path: string): string[] {
    return [...this.directory(path).entries.keys()];
  }

  mkdirSync(path: string, { recursive = false }: { recursive?: boolean }): string | undefined {
    const { directory, name } = this.parentOf(path, recursive);
    const found = directory.entries.get(name);
    if (found instanceof Directory && recursive) return undefined;
    if (found !== undefined) throw failure('EEXIST', path);
    this.allocateSpace(path);
    this.disk.rename({ directory, name, to: new Directory() });
    return path;
  }

  private parentOf(path: string, make: boolean): { readonly directory: Directory; readonly name: string } {
    const parent = path.slice(0, path.lastIndexOf('/'));
    if (make && parent !== '') this.mkdirSync(parent, { recursive: true });
    return this.place(path);
  }

  linkSync(existing: string, path: string): void {
    const place = this.place(path);
    if (place.directory.entries.has(place.name)) throw failure('EEXIST', path);
    this.disk.rename({ ...place, to: this.find(existing) });
  }

  renameSync(from: string, to: string): void {
    const node = this.find(from);
    const [before, after] = [this.place(from), this.place(to)];
    const target = after.directory.entries.get(after.name);
    if (target instanceof Directory && target.entries.size > 0) throw failure('ENOTEMPTY', to);
    this.disk.rename({ ...before, to: null }, { ...after, to: node });
  }

  unlinkSync(path: string): void {
    const node = this.find(path);
    if (node instanceof Directory) throw failure('EISDIR', path);
    this.disk.rename({ ...this.place(path), to: null });
  }

  rmdirSync(path: string): void {
    if (this.directory(path).entries.size > 0) throw failure('ENOTEMPTY', path);
    this.disk.rename({ ...this.place(path), to: null });
  }

  rmSync(path: string, { recursive = false }: { recursive?: boolean }): void {
    let node: Node;
    try {
      node = this.find(path);
    } catch {
      // Gone already, which is what `force` asks for.
      return;
    }
    if (node instanceof Directory) {
      if (!recursive) throw failure('EISDIR', path);
      for (const name of [...node.entries.keys()]) this.rmSync(`${path}/${name}`, { recursive });
      this.rmdirSync(path);
    } else this.unlinkSync(path);
  }

  // ---- files ----

  openSync(path: string, flags: number): number {
    const { directory, name } = this.place(path);
    let node = directory.entries.get(name);
    if (node !== undefined && (flags & O_EXCL) !== 0) throw failure('EEXIST', path);
    if (node === undefined) {
      if ((flags & O_CREAT) === 0) throw failure('ENOENT', path);
      this.allocateSpace(path);
      node = newFile();
      this.disk.rename({ directory, name, to: node });
    }
    if ((flags & O_DIRECTORY) !== 0 && !(node instanceof Directory)) throw failure('ENOTDIR', path);
    if ((flags & O_TRUNC) !== 0 && node instanceof SimFile) node.truncate(0);
    const fd = this.nextFd++;
    const file = node instanceof SimFile ? node : null;
    if (file !== null) file.users++;
    this.descriptors.set(fd, {
      node,
      path,
      isSynchronous: (flags & O_DSYNC) === O_DSYNC,
      errorsReported: file?.errors.sample() ?? 0,
      fileSystemErrorsReported: this.disk.errors.sample(),
    });
    return fd;
  }

  closeSync(fd: number): void {
    const node = this.descriptors.get(fd)?.node;
    if (node instanceof SimFile) node.users--;
    this.descriptors.delete(fd);
  }

  private opened(fd: number): Opened {
    assert(!this.dead, 'a dead process makes no calls');
    const found = this.descriptors.get(fd);
    assert(found !== undefined, 'a descriptor is open while it is used');
    return found;
  }

  /** Returns the path with which the descriptor was opened. */
  pathOf(fd: number): string {
    return this.descriptors.get(fd)?.path ?? '';
  }

  private file(fd: number): SimFile {
    const { node } = this.opened(fd);
    assert(node instanceof SimFile, 'data is in files');
    return node;
  }

  fstatSync(fd: number): { readonly size: number } {
    return { size: this.file(fd).length };
  }

  readSync(fd: number, into: Uint8Array, offset: number, length: number, position: number): number {
    const file = this.file(fd);
    if (this.prng.chance(this.faults.ioError + (this.faults.readError ?? 0))) throw failure('EIO');
    const count = Math.max(0, Math.min(length, file.length - position));
    file.read(position, into.subarray(offset, offset + count));
    return count;
  }

  writeSync(fd: number, data: Uint8Array, offset: number, length: number, position: number): number {
    const file = this.file(fd);
    if (this.prng.chance(this.faults.noSpace)) throw failure('ENOSPC');
    if (this.prng.chance(this.faults.ioError)) throw failure('EIO');
    const count = this.partOf(length, position);
    const { isSynchronous, path } = this.opened(fd);
    if (position > file.length && path.includes('/claims/')) this.disk.counts.holesInFenceCopies++;
    file.write(position, data.subarray(offset, offset + count));
    if (isSynchronous) this.keep(file, path);
    else this.cached.add(file);
    if (this.faults.ambiguousAppend && path.includes('/journal.') && this.prng.chance(this.faults.ambiguousAppend)) {
      this.disk.counts.ambiguousAppends++;
      throw failure('EIO');
    }
    return count;
  }

  /** Makes a file and its path durable. */
  private keep(file: SimFile, path: string): void {
    file.capture()();
    this.disk.keepWay(path);
  }

  /** Returns the length to write: occasionally a short write that ends at a sector boundary. */
  private partOf(length: number, position: number): number {
    const sectors = Math.floor((position + length - 1) / SECTOR) - Math.floor(position / SECTOR);
    if (sectors <= 0 || !this.prng.chance(0.1)) return length;
    return (Math.floor(position / SECTOR) + 1 + this.prng.below(sectors)) * SECTOR - position;
  }

  ftruncateSync(fd: number, length: number): void {
    this.file(fd).truncate(length);
  }

  fdatasyncSync(fd: number): void {
    const { node, path } = this.opened(fd);
    if (node instanceof Directory) this.disk.capture(node)();
    else this.keep(node, path);
  }

  readFileSync(path: string): Buffer {
    const file = this.find(path);
    if (file instanceof Directory) throw failure('EISDIR', path);
    return Buffer.from(file.bytes());
  }

  writeFileSync(path: string, data: string | Uint8Array, { flag = O_CREAT | O_TRUNC }: { flag?: number } = {}): void {
    const fd = this.openSync(path, flag);
    try {
      const bytes = Buffer.from(data);
      for (let at = 0; at < bytes.byteLength; ) at += this.writeSync(fd, bytes, at, bytes.byteLength - at, at);
    } finally {
      this.closeSync(fd);
    }
  }

  private stat(path: string): { readonly blocks: number } {
    const node = this.find(path);
    return { blocks: node instanceof SimFile ? Math.ceil(node.length / SECTOR) : 0 };
  }

  // ---- syncs ----

  private captured(file: SimFile): () => void {
    if (file.isDirty && this.prng.chance(this.faults.syncError)) this.disk.failWriteBack(file);
    return file.capture();
  }

  private sync(opened: Opened): () => void {
    const { node } = opened;
    if (node instanceof Directory) {
      if (this.prng.chance(this.faults.syncError)) throw failure('EIO');
      return this.disk.capture(node);
    }
    const keep = this.captured(node);
    return () => {
      keep();
      const since = opened.errorsReported;
      opened.errorsReported = node.errors.tell(since);
      if (opened.errorsReported !== since) throw failure('EIO', opened.path);
    };
  }

  // ---- asynchronous calls ----

  /** Queues a call. `work` may return a function to run at completion. */
  private later<Result>(work: () => Result, done: (error: NodeJS.ErrnoException | null, result: Result) => void): void {
    if (this.dead) return;
    this.waiting.push({
      begin: () => {
        this.disk.operations++;
        let result: Result;
        try {
          result = work();
        } catch (error) {
          return () => done(error as NodeJS.ErrnoException, undefined as Result);
        }
        return () => done(null, result);
      },
    });
  }

  private syncLater(capture: () => () => void, done: (error: NodeJS.ErrnoException | null) => void): void {
    this.later(capture, (error, keep) => {
      if (error !== null) return done(error);
      try {
        keep();
      } catch (syncError) {
        return done(syncError as NodeJS.ErrnoException);
      }
      done(null);
    });
  }

  promise<Result>(work: () => Result): Promise<Result> {
    return new Promise((resolve, reject) =>
      this.later(work, (error, result) => (error === null ? resolve(result) : reject(error))),
    );
  }

  open: FileSystem['open'] = (path, flags, _mode, done) => this.later(() => this.openSync(path, flags), done);
  close: FileSystem['close'] = (fd, done) => this.later(() => this.closeSync(fd), done);
  fstat: FileSystem['fstat'] = (fd, done) => this.later(() => this.fstatSync(fd), done);
  read: FileSystem['read'] = (fd, into, offset, length, position, done) =>
    this.later(() => this.readSync(fd, into, offset, length, position), done);
  write: FileSystem['write'] = (fd, data, offset, length, position, done) =>
    this.later(() => this.writeSync(fd, data, offset, length, position), done);
  ftruncate: FileSystem['ftruncate'] = (fd, length, done) => this.later(() => this.ftruncateSync(fd, length), done);
  unlink: FileSystem['unlink'] = (path, done) => this.later(() => this.unlinkSync(path), done);
  fdatasync: FileSystem['fdatasync'] = (fd, done) => this.syncLater(() => this.sync(this.opened(fd)), done);
  fsync: FileSystem['fsync'] = (fd, done) => this.syncLater(() => this.sync(this.opened(fd)), done);

  mountOf(): string {
    return `mount ${this.disk.mount}`;
  }

  syncfs(_path: string, note: string, fd?: number): Promise<void> {
    const opened = fd === undefined ? null : this.opened(fd);
    try {
      this.writeFileSync(note, '');
    } catch (error) {
      return Promise.reject(new NoMarkerError(String(error)));
    }
    let end: (() => void) | null = null;
    const begin = () => {
      const { errors } = this.disk;
      const since = opened?.fileSystemErrorsReported ?? errors.sample();
      const kept = [this.disk.capture(null), ...[...this.disk.files()].map((file) => this.captured(file))];
      end = () => {
        this.programs.delete(program);
        for (const keep of kept) keep();
        const reported = errors.tell(since);
        if (opened !== null) opened.fileSystemErrorsReported = reported;
        if (reported !== since) throw failure('EIO');
        this.rmSync(note, {});
      };
      return end;
    };
    const program = () => (end ?? begin())();
    this.programs.add(program);
    return new Promise((resolve, reject) =>
      this.syncLater(begin, (error) => (error === null ? resolve() : reject(error))),
    );
  }

  readonly promises: FileSystem['promises'] = {
    // Extents are not shared here.
    copyFile: (from) =>
      this.promise(() => {
        throw failure('ENOTSUP', from);
      }),
    link: (existing, path) => this.promise(() => this.linkSync(existing, path)),
    mkdir: (path, options) => this.promise(() => this.mkdirSync(path, options)),
    mkdtemp: (prefix) =>
      this.promise(() => this.mkdirSync(`${prefix}${++this.made}-${this.prng.next32()}`, {}) as string),
    opendir: (path) => this.promise(() => this.listed(this.readdirSync(path))),
    readFile: (path) => this.promise(() => this.readFileSync(path)),
    readdir: (path) => this.promise(() => this.readdirSync(path)),
    rename: (from, to) => this.promise(() => this.renameSync(from, to)),
    rm: (path, options) => this.promise(() => this.rmSync(path, options)),
    rmdir: (path) => this.promise(() => this.rmdirSync(path)),
    stat: (path) => this.promise(() => this.stat(path)),
    statfs: () =>
      this.promise(() => ({
        bsize: BLOCK_BYTES,
        blocks: DISK_BLOCKS,
        bfree: DISK_BLOCKS / 2,
        bavail: DISK_BLOCKS / 2,
      })),
    unlink: (path) => this.promise(() => this.unlinkSync(path)),
    // Other processes may see a partly written file.
    writeFile: async (path, data, { flag = O_CREAT | O_TRUNC }) => {
      const fd = await this.promise(() => this.openSync(path, flag));
      const bytes = Buffer.from(data);
      try {
        for (let at = 0; at < bytes.byteLength; ) {
          const from = at;
          at += await this.promise(() => this.writeSync(fd, bytes, from, bytes.byteLength - from, from));
        }
      } finally {
        await this.promise(() => this.closeSync(fd));
      }
    },
  };

  /** Lists a directory. Other calls can run between two entries. */
  private async *listed(names: readonly string[]): AsyncGenerator<{ readonly name: string }> {
    for (const name of names) yield await this.promise(() => ({ name }));
  }
}

/** Creates a file. The directory, not the file, tracks whether its name is durable. */
function newFile(): SimFile {
  const file = new SimFile();
  file.linked = true;
  return file;
}

function failure(code: string, path?: string): NodeJS.ErrnoException {
  return Object.assign(new Error(`${code}: simulated${path === undefined ? '' : `, '${path}'`}`), {
    code,
    ...(path !== undefined && { path }),
  });
}
