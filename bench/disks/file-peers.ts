/** The peers of the `file` store, with one server process per disk. Both use the page cache, as the store does. */
import type { ChildProcess } from 'node:child_process';
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AtEnd } from '../../chaos/process/ending.ts';
import { run } from '../../chaos/process/programs.ts';
import { unixNbdUri } from '../../src/nbd/uri.ts';
import { startServer, stopServer } from '../support/processes.ts';
import { type Access, type Backend, type Disk, nbdTarget, type Snapshot } from './backend.ts';
import { EXPORT, storageDaemonCommand } from './storage-daemon.ts';

abstract class FilePeer implements Access, Backend {
  readonly backend = this;
  readonly directory: string;
  private readonly atEnd: AtEnd;
  private readonly servers = new Map<string, ChildProcess>();
  private count = 0;

  constructor(directory: string, atEnd: AtEnd) {
    mkdirSync(directory);
    this.directory = directory;
    this.atEnd = atEnd;
  }

  abstract create(sizeBytes: number): Promise<Disk>;
  protected abstract command(image: string, socket: string): readonly [string, ...string[]];
  protected abstract snapshot(image: string): Promise<Snapshot>;

  uri({ name }: Disk): string {
    return unixNbdUri(`${name}.sock`, EXPORT);
  }

  target(disk: Disk) {
    return nbdTarget(this.uri(disk));
  }

  withExport<Result>(disk: Disk, body: (uri: string) => Promise<Result>): Promise<Result> {
    return body(this.uri(disk));
  }

  pids({ name }: Disk): number[] {
    return [this.servers.get(name)?.pid as number];
  }

  protected nextImage(): string {
    return join(this.directory, String(this.count++));
  }

  protected async serve(image: string): Promise<Disk> {
    await this.start(image, image);
    return { name: image, snapshot: () => this.snapshot(image) };
  }

  protected async start(name: string, image: string): Promise<void> {
    const socket = `${name}.sock`;
    const [program, ...args] = this.command(image, socket);
    const server = await startServer(program, args, socket);
    this.servers.set(name, server);
    this.atEnd(() => stopServer(server));
  }

  protected async stop(name: string): Promise<void> {
    await stopServer(this.servers.get(name) as ChildProcess);
    rmSync(`${name}.sock`, { force: true });
  }
}

/** nbdkit's file plugin on a sparse raw file. */
export class Nbdkit extends FilePeer {
  create(sizeBytes: number): Promise<Disk> {
    const image = this.nextImage();
    writeFileSync(image, '');
    truncateSync(image, sizeBytes);
    return this.serve(image);
  }

  protected command(image: string, socket: string) {
    return ['nbdkit', '--foreground', '--unix', socket, 'file', image] as const;
  }

  protected snapshot(): Promise<Snapshot> {
    throw new Error("nbdkit's file plugin has no snapshots");
  }
}

/** qemu-storage-daemon on a qcow2 file. A snapshot is a backing file. */
export class Qcow2 extends FilePeer {
  async create(sizeBytes: number): Promise<Disk> {
    const image = this.nextImage();
    await run('qemu-img', ['create', '-q', '-f', 'qcow2', image, String(sizeBytes)]);
    return this.serve(image);
  }

  protected command(image: string, socket: string) {
    return storageDaemonCommand(`driver=qcow2,file.driver=file,file.filename=${image}`, socket);
  }

  protected async snapshot(image: string): Promise<Snapshot> {
    const overlay = async () => {
      const path = this.nextImage();
      await run('qemu-img', ['create', '-q', '-f', 'qcow2', '-F', 'qcow2', '-b', image, path]);
      return path;
    };
    await this.stop(image);
    await this.start(image, await overlay());
    return {
      clone: async () => this.serve(await overlay()),
      remove: () => Promise.reject(new Error('a backing file cannot be removed')),
    };
  }
}
