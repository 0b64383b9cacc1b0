/** A target in memory, whose clients a test can pause before any request, and which can lose unsynced changes. */
import { dirname } from 'node:path';
import { plainTarget, type Target } from '../../src/backup/target/target.ts';
import { systemClock } from '../../src/daemon/clock.ts';

export class MemoryFiles {
  readonly files: Map<string, Buffer>;
  /** The time of each file's last write. Any other file is new. */
  readonly modifiedAtMs = new Map<string, number>();
  /** The durable content of each file with an unsynced change. */
  private readonly unsynced = new Map<string, Buffer | undefined>();

  constructor(files: Iterable<[string, Buffer]> = []) {
    this.files = new Map(files);
  }

  /** Returns the state after a power failure that loses the unsynced changes below one directory. */
  afterPowerFailure(directory: string): MemoryFiles {
    const after = new MemoryFiles(this.files);
    for (const [key, content] of this.unsynced) if (key.startsWith(directory)) after.change(key, content);
    return after;
  }

  /** `gate` is awaited before each read, listing and change. */
  connect(gate: () => Promise<void> = async () => undefined): Target {
    const { files, unsynced } = this;
    const statusOf = (key: string) => {
      const modifiedAtMs = this.modifiedAtMs.get(key) ?? systemClock.wallMs();
      return files.has(key) ? { sizeBytes: files.get(key)!.length, modifiedAtMs } : null;
    };
    return plainTarget({
      name: 'memory',
      listsByPrefix: true,
      retainsRemovedFiles: () => false,
      stat: (key) => gate().then(() => statusOf(key)),
      canonicalName: async () => 'memory',
      prepare: async () => undefined,
      read: (key, maxBytes) =>
        gate().then(() => (files.has(key) ? Buffer.from(files.get(key)!.subarray(0, maxBytes)) : null)),
      write: (key, content) => gate().then(() => this.change(key, Buffer.from(content))),
      remove: (key) => gate().then(() => this.change(key, undefined)),
      async *list(directory, namePrefix = '') {
        await gate();
        const keys = [...files.keys()].filter((key) => key.startsWith(`${directory}/${namePrefix}`));
        for (const [key, status] of new Map(keys.map((key) => [key, statusOf(key)])))
          yield { key, stat: async () => status };
      },
      async sync(directory) {
        for (const key of unsynced.keys()) if (dirname(key) === (directory || '.')) unsynced.delete(key);
      },
    });
  }

  private change(key: string, content: Buffer | undefined): void {
    if (!this.unsynced.has(key)) this.unsynced.set(key, this.files.get(key));
    this.modifiedAtMs.set(key, systemClock.wallMs());
    if (content === undefined) this.files.delete(key);
    else this.files.set(key, content);
  }
}

/** An operation that makes only as many requests as the test allows. */
export class SteppedProcess {
  isDone = false;
  private allowed = 0;
  private resumed = Promise.withResolvers<void>();
  private paused = Promise.withResolvers<void>();
  private readonly result: Promise<void>;

  constructor(files: MemoryFiles, work: (target: Target) => Promise<unknown>) {
    this.result = work(files.connect(() => this.gate())).then(() => {
      this.isDone = true;
    });
  }

  advance(requests = Infinity): Promise<void> {
    this.allowed = requests;
    this.paused = Promise.withResolvers();
    this.resumed.resolve();
    this.resumed = Promise.withResolvers();
    return Promise.race([this.paused.promise, this.result]);
  }

  private async gate(): Promise<void> {
    while (this.allowed === 0) {
      this.paused.resolve();
      await this.resumed.promise;
    }
    this.allowed--;
  }
}
