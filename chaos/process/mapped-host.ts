/**
 * This machine as a host that maps volumes with the CLI, and what else happens on such a host: containers start,
 * helpers die, and other programs attach loop devices.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isSystemError } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import type { Cluster } from './cluster.ts';
import type { AtEnd } from './ending.ts';
import { type Ended, LAUNCHER, run, runToEnd } from './programs.ts';
import { eventually } from './wait.ts';

const SECTOR_BYTES = 512;
const PAGE_BYTES = 4096;
/** Keeps the mounts below $0, and drops those of other tests, whose devices the copies would keep busy. */
export const DROP_OTHER_MOUNTS = `
  awk -v own="$0" '/ - fuse | \\/dev\\/(loop|nbd)/ && index($5, own) != 1 { print $5 }' /proc/self/mountinfo |
  xargs --no-run-if-empty umount --lazy --no-canonicalize`;
const CONTAINER = `${DROP_OTHER_MOUNTS}; cd "$1" && echo && exec sleep infinity`;

export interface MarkedVolume {
  readonly id: string;
  readonly name: string;
  /** No other device of this machine has this size. Unless it is blank, its last page starts with the name. */
  readonly sizeBytes: number;
}

export interface ForeignDevice {
  readonly device: string;
  /** Whether it is still attached, and no detach waits for its last close. */
  isIntact(): boolean;
  detach(): Promise<void>;
}

export interface Container {
  readonly pid: number;
  end(): Promise<void>;
}

/** The volumes that a host can map, and the program that maps them. */
export interface VolumeService {
  readonly home: string;
  createVolume(name: string, content: 'marked' | 'blank'): Promise<MarkedVolume>;
  /** Runs a `volume` command with a directory of records. */
  run(directory: string, args: readonly string[], launcher: string): Promise<Ended>;
}

let sizes = 0;

/** Uses the CLI and node n1. */
export function volumeService(cluster: Cluster): VolumeService {
  return {
    home: dirname(cluster.directory),
    async createVolume(name, content) {
      const sizeBytes = 16 * 2 ** 20 + ((process.pid % 1000) * 64 + ++sizes) * PAGE_BYTES;
      const { id } = await cluster.createVolume(name, String(sizeBytes));
      if (content === 'marked') {
        const client = await NbdClient.connect(cluster.uri(name, 'n1'));
        await client.write(sizeBytes - PAGE_BYTES, Buffer.from(`${name}\n`)).finally(() => client.close());
      }
      return { id, name, sizeBytes };
    },
    run(directory, args, launcher) {
      const environment = { ARCHIPELAGO_MAPPED: directory, ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket };
      return runToEnd(process.execPath, [launcher, 'volume', ...args, '--json'], { environment });
    },
  };
}

export class MappedHost {
  readonly home: string;
  /** The directory of the records. */
  readonly directory: string;
  private readonly atEnd: AtEnd;
  private readonly service: VolumeService;
  private readonly volumes: MarkedVolume[] = [];

  constructor(atEnd: AtEnd, service: VolumeService, name = 'host') {
    this.atEnd = atEnd;
    this.service = service;
    this.home = join(service.home, name);
    this.directory = join(this.home, 'mapped');
    mkdirSync(this.home);
    atEnd(async () => {
      for (const id of new Set(this.files().map((file) => file.split('.')[0]))) await this.cli(['unmap', `id:${id}`]);
    });
  }

  async createVolume(name: string, content: 'marked' | 'blank' = 'marked'): Promise<MarkedVolume> {
    const volume = await this.service.createVolume(name, content);
    this.volumes.push(volume);
    return volume;
  }

  /** Runs a `volume` command with `--json`. */
  cli(args: readonly string[], launcher = LAUNCHER): Promise<Ended> {
    return this.service.run(this.directory, args, launcher);
  }

  /** Like `cli`, for a command that must succeed. */
  async json<Value = { device: string }>(args: readonly string[], launcher = LAUNCHER): Promise<Value> {
    const { status, stdout, stderr } = await this.cli(args, launcher);
    if (status !== 0) throw new Error(`volume ${args.join(' ')} ended with ${status}: ${stderr}`);
    return JSON.parse(stdout) as Value;
  }

  /** Returns the kernel's devices of a volume, whatever the records say. */
  devicesOf({ sizeBytes }: MarkedVolume): string[] {
    const devices = readdirSync('/sys/block').map((name) => `/dev/${name}`);
    return devices.filter((device) => attributeOf(device, 'size') === String(sizeBytes / SECTOR_BYTES));
  }

  /** Returns the name in the last page of a device, read past the page cache. */
  async markOn(device: string): Promise<string> {
    const page = (Number(attributeOf(device, 'size')) * SECTOR_BYTES) / PAGE_BYTES - 1;
    const { stdout } = await runToEnd('dd', [`if=${device}`, 'bs=4096', 'count=1', `skip=${page}`, 'iflag=direct']);
    return stdout.split('\n')[0]!.slice(0, 40);
  }

  /** Returns the pids of the helpers that use this directory, with or without a record. */
  helpers(volume?: MarkedVolume): number[] {
    const words = [`\0directory\0${encodeURIComponent(this.directory)}\0`, volume ? `\0id\0${volume.id}\0` : ''];
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
    return pids.filter((pid) => words.every((word) => readOrEmpty(`/proc/${pid}/cmdline`).includes(word))).map(Number);
  }

  /** Resolves to whether the volume had a helper. */
  async killHelper(volume: MarkedVolume): Promise<boolean> {
    const pids = this.helpers(volume);
    for (const pid of pids) {
      try {
        process.kill(pid, 'SIGKILL');
      } catch (error) {
        if (!isSystemError(error, 'ESRCH')) throw error;
      }
    }
    await eventually('the helper has died', () => !this.helpers(volume).some((pid) => pids.includes(pid)));
    return pids.length > 0;
  }

  /** Returns the devices, helpers, files and mounts that exist. */
  leftovers(): string[] {
    const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n');
    return [
      ...this.volumes.flatMap((volume) => this.devicesOf(volume)),
      ...this.helpers().map((pid) => `helper ${pid}`),
      ...this.files(),
      ...mounts.filter((line) => line.includes(this.home)),
    ];
  }

  /** Starts a process in a private mount namespace. */
  async startContainer(workingDirectory = '/'): Promise<Container> {
    const args = ['--mount', 'sh', '-c', CONTAINER, this.home, workingDirectory];
    const child = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'ignore'] });
    const closed = once(child, 'close');
    const end = async () => {
      child.kill('SIGKILL');
      await closed;
    };
    this.atEnd(end);
    await Promise.race([once(child.stdout, 'data'), closed.then(() => Promise.reject(new Error('unshare failed')))]);
    return { pid: child.pid!, end };
  }

  /** Attaches a loop device as another program would. Its file has the name of the volume's own. */
  async attachForeign({ id }: MarkedVolume): Promise<ForeignDevice> {
    const file = join(mkdtempSync(join(this.home, 'foreign-')), `mapped/${id}.disk`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, '');
    truncateSync(file, 2 ** 20);
    const device = (await run('losetup', ['--find', '--show', file])).trim();
    const isAttached = () => attributeOf(device, 'loop/backing_file') === file;
    const detach = async () => void (isAttached() && (await run('losetup', ['--detach', device])));
    this.atEnd(detach);
    return { device, detach, isIntact: () => isAttached() && attributeOf(device, 'loop/autoclear') === '0' };
  }

  /** Changes lines of a volume's record. Null removes the line. */
  editRecord({ id }: MarkedVolume, changes: Readonly<Record<string, string | null>>): void {
    const path = join(this.directory, id);
    const kept = readFileSync(path, 'utf8').split(/(?<=\n)/);
    const added = Object.entries(changes).flatMap(([name, value]) => (value === null ? [] : [`${name} ${value}\n`]));
    writeFileSync(path, [...kept.filter((line) => !(line.split(' ')[0]! in changes)), ...added].join(''));
  }

  private files(): string[] {
    mkdirSync(this.directory, { recursive: true });
    return readdirSync(this.directory).filter((file) => file !== 'locks');
  }
}

function attributeOf(device: string, name: string): string {
  return readOrEmpty(`/sys/block/${basename(device)}/${name}`).trim();
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'ESRCH', 'ENODEV')) return '';
    throw error;
  }
}
