/**
 * A separate host for a node: a container with its own network, mounts, boot id and skewed clocks. Programs are started
 * in it from outside, so they can be signalled by pid like any other. Requires root and the Docker daemon.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GenericContainer, getContainerRuntimeClient, type StartedTestContainer } from 'testcontainers';
import type { AtEnd } from '../process/ending.ts';
import { run } from '../process/programs.ts';

// The reaper's image would have to be pulled, and the code here stops every container that it starts.
process.env['TESTCONTAINERS_RYUK_DISABLED'] = 'true';

const ROOT = join(import.meta.dirname, '../..');
/** Unique to each run. */
const IMAGE = `archipelago-host:${process.pid}`;
const NETWORK = 'bridge';
const DEVICE = 'eth0';
const TUNNEL = 'delay0';
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

/**
 * A script for the container's mount namespace. Programs started from outside keep their outer pids, and need a /proc
 * that shows them.
 */
const SET_UP = `mount -t proc proc /proc && mount --bind "$1" ${BOOT_ID} && if [ "$#" = 3 ]; then mount --bind "$2" "$3"; fi`;

/** Paths of the binaries built from `clocks.c` and `delay.c`. */
export interface HostTools {
  readonly clocks: string;
  readonly delay: string;
}

export interface HostOptions {
  readonly tools: HostTools;
  /** A bind mount: the path on this machine, and the path that it replaces on the host. */
  readonly mount: readonly [from: string, to: string] | null;
  /** The rate of the clocks, and the jump of the wall clock. */
  readonly clocks: { readonly rate: number; readonly jumpSeconds: number };
}

export class HostContainer {
  address: string;
  private readonly tools: HostTools;
  private readonly bootIdFile: string;
  private readonly pid: number;
  private readonly clocks: readonly string[];
  private proxy: ChildProcess | null = null;

  private constructor(container: StartedTestContainer, pid: number, { clocks, tools }: HostOptions) {
    this.tools = tools;
    this.bootIdFile = join(tmpdir(), `boot-id-${container.getId()}`);
    this.pid = pid;
    this.address = container.getIpAddress(NETWORK);
    const variables = {
      LD_PRELOAD: tools.clocks,
      CLOCK_RATE: clocks.rate,
      CLOCK_JUMP: clocks.jumpSeconds,
      CLOCK_BASE: process.hrtime.bigint(),
    };
    this.clocks = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  }

  static async start(atEnd: AtEnd, options: HostOptions): Promise<HostContainer> {
    const readOnly = ['/usr', '/etc', ROOT, realpathSync(join(ROOT, 'node_modules')), process.execPath];
    const container = await new GenericContainer(IMAGE)
      .withBindMounts([
        ...readOnly.map((path) => ({ source: path, target: path, mode: 'ro' as const })),
        { source: tmpdir(), target: tmpdir() },
      ])
      .withCommand(['sleep', 'infinity'])
      .start();
    atEnd(() => container.stop({ timeout: 0 }));
    const { State: state } = await (await getContainerRuntimeClient()).container.getById(container.getId()).inspect();
    const host = new HostContainer(container, state.Pid, options);
    host.boot();
    atEnd(() => rmSync(host.bootIdFile));
    atEnd(() => host.endProxy());
    await run('nsenter', [
      `--target=${state.Pid}`,
      '--mount',
      'sh',
      '-c',
      SET_UP,
      'sh',
      host.bootIdFile,
      ...(options.mount ?? []),
    ]);
    return host;
  }

  /** Changes the boot id for programs that start from now on. */
  boot(): void {
    writeFileSync(this.bootIdFile, `${randomUUID()}\n`);
  }

  /** The command prefix that runs a program on this host. */
  get surroundings(): readonly string[] {
    return ['nsenter', `--target=${this.pid}`, '--mount', '--net', 'env', ...this.clocks];
  }

  /** Drops all packets from another host from now on. */
  async ignore(other: HostContainer): Promise<void> {
    await this.inside('iptables', '-A', 'INPUT', '-s', other.address, '-j', 'DROP');
  }

  /** Drops this fraction of the packets from other hosts. */
  async lose(share: number): Promise<void> {
    await this.inside(
      'iptables',
      '-A',
      'INPUT',
      '-m',
      'statistic',
      '--mode',
      'random',
      '--probability',
      String(share),
      '-j',
      'DROP',
    );
  }

  /** Limits the outgoing bandwidth. Packets queue for up to half a second, and are dropped beyond that. */
  async narrow(kilobits: number): Promise<void> {
    await this.inside(
      'tc',
      'qdisc',
      'add',
      'dev',
      DEVICE,
      'root',
      'tbf',
      'rate',
      `${kilobits}kbit`,
      'burst',
      '16kb',
      'latency',
      '500ms',
    );
  }

  /** Delays outgoing packets to these addresses. */
  async delay(delayMs: number, addresses: readonly string[]): Promise<void> {
    const proxy = spawn(
      'nsenter',
      [`--target=${this.pid}`, '--net', this.tools.delay, TUNNEL, DEVICE, String(delayMs)],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    this.proxy = proxy;
    // This also ends when the proxy fails. The following commands then fail because the tunnel is missing.
    await once(proxy.stdout, 'readable');
    // Responses take a different route than requests.
    await this.inside('sysctl', '--write', 'net.ipv4.conf.all.rp_filter=2');
    await this.inside('ip', 'link', 'set', TUNNEL, 'up');
    for (const address of addresses)
      await this.inside('ip', 'route', 'add', address, 'dev', TUNNEL, 'src', this.address);
  }

  private async endProxy(): Promise<void> {
    const { proxy } = this;
    this.proxy = null;
    if (proxy?.kill()) await once(proxy, 'exit');
  }

  async mendNetwork(): Promise<void> {
    await this.endProxy();
    await this.inside('iptables', '-F', 'INPUT');
    // There may be no qdisc to delete.
    await this.inside('sh', '-c', `tc qdisc del dev ${DEVICE} root 2>/dev/null || true`);
  }

  /** Changes the host's address. The old address becomes unreachable. */
  async move(address: string): Promise<void> {
    await this.inside('ip', 'address', 'del', `${this.address}/16`, 'dev', DEVICE);
    await this.inside('ip', 'address', 'add', `${address}/16`, 'dev', DEVICE);
    this.address = address;
  }

  private inside(...command: string[]): Promise<string> {
    return run('nsenter', [`--target=${this.pid}`, '--net', ...command]);
  }
}

/** Returns the address of this machine as containers see it. */
export async function bridgeAddress(): Promise<string> {
  const name = (
    await run('docker', ['network', 'inspect', NETWORK, '--format={{index .Options "com.docker.network.bridge.name"}}'])
  ).trim();
  // Node does not list a bridge that has no container attached.
  const address = /inet ([\d.]+)/.exec(await run('ip', ['-4', 'address', 'show', 'dev', name]))?.[1];
  if (address === undefined) throw new Error(`the Docker bridge '${name}' has no address`);
  return address;
}

/** The programs are mounted from this machine, so the image contains only the paths that lead to them. */
export async function makeHostImage(atEnd: AtEnd, image = IMAGE): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'host-'));
  atEnd(() => rmSync(root, { recursive: true }));
  for (const name of ['bin', 'lib', 'lib64', 'sbin']) symlinkSync(`usr/${name}`, join(root, name));
  await run('sh', ['-c', 'tar --create --directory="$1" . | docker import - "$2"', 'sh', root, image]);
  atEnd(() => run('docker', ['image', 'rm', image]));
}

export async function buildTools(atEnd: AtEnd): Promise<HostTools> {
  const directory = mkdtempSync(join(tmpdir(), 'host-tools-'));
  atEnd(() => rmSync(directory, { recursive: true }));
  const build = async (name: string, ...flags: string[]) => {
    await run('cc', ['-O2', '-Wall', ...flags, '-o', join(directory, name), join(import.meta.dirname, `${name}.c`)]);
    return join(directory, name);
  };
  return { clocks: await build('clocks', '-shared', '-fPIC'), delay: await build('delay') };
}
