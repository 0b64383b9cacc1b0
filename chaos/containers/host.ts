/**
 * A host of its own for a node: a container with its network and its mounts, a boot id, and clocks that run as they
 * like. Programs are started in it from outside, so that they can be told by their pids like any other. Needs root and
 * Docker's daemon.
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

// Its helper would have to be pulled, and whoever starts a container here ends it.
process.env['TESTCONTAINERS_RYUK_DISABLED'] = 'true';

const ROOT = join(import.meta.dirname, '../..');
/** Each run has one. */
const IMAGE = `archipelago-host:${process.pid}`;
const NETWORK = 'bridge';
const DEVICE = 'eth0';
const TUNNEL = 'delay0';
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

/**
 * For a shell in the container's mounts. Programs that come from outside have the pids that they have there, and need
 * to find themselves.
 */
const SET_UP = `mount -t proc proc /proc && mount --bind "$1" ${BOOT_ID} && if [ "$#" = 3 ]; then mount --bind "$2" "$3"; fi`;

/** Paths of what is built from `clocks.c` and `delay.c`. */
export interface HostTools {
  readonly clocks: string;
  readonly delay: string;
}

export interface HostOptions {
  readonly tools: HostTools;
  /** What the host has at a place in the place of what is there: by the path here and the path there. */
  readonly mount: readonly [from: string, to: string] | null;
  /** How fast they run, and how far the wall clock jumps. */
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
    const readOnly = ['/usr', '/etc', ROOT, realpathSync(join(ROOT, 'node_modules'))];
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

  /** Programs that are started from now on find another boot id. */
  boot(): void {
    writeFileSync(this.bootIdFile, `${randomUUID()}\n`);
  }

  /** What a program is started by that is to run there. */
  get surroundings(): readonly string[] {
    return ['nsenter', `--target=${this.pid}`, '--mount', '--net', 'env', ...this.clocks];
  }

  /** Hears nothing of another host from now on. */
  async ignore(other: HostContainer): Promise<void> {
    await this.inside('iptables', '-A', 'INPUT', '-s', other.address, '-j', 'DROP');
  }

  /** Loses this part of all that other hosts send. */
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

  /** What it sends waits behind the rest, for up to half a second, and is lost when there is more. */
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

  /** What it sends to these addresses comes so much later. */
  async delay(delayMs: number, addresses: readonly string[]): Promise<void> {
    const proxy = spawn(
      'nsenter',
      [`--target=${this.pid}`, '--net', this.tools.delay, TUNNEL, DEVICE, String(delayMs)],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    this.proxy = proxy;
    // Also when it has failed: then there is no tunnel for what follows.
    await once(proxy.stdout, 'readable');
    // Answers come by another way than the questions went.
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
    // There may be none.
    await this.inside('sh', '-c', `tc qdisc del dev ${DEVICE} root 2>/dev/null || true`);
  }

  /** Whoever knows it by the old address does not find it any more. */
  async move(address: string): Promise<void> {
    await this.inside('ip', 'address', 'del', `${this.address}/16`, 'dev', DEVICE);
    await this.inside('ip', 'address', 'add', `${address}/16`, 'dev', DEVICE);
    this.address = address;
  }

  private inside(...command: string[]): Promise<string> {
    return run('nsenter', [`--target=${this.pid}`, '--net', ...command]);
  }
}

/** Of this host, as containers see it. */
export async function bridgeAddress(): Promise<string> {
  const name = (
    await run('docker', ['network', 'inspect', NETWORK, '--format={{index .Options "com.docker.network.bridge.name"}}'])
  ).trim();
  // Node does not list a bridge while no container is at it.
  const address = /inet ([\d.]+)/.exec(await run('ip', ['-4', 'address', 'show', 'dev', name]))?.[1];
  if (address === undefined) throw new Error(`the bridge '${name}' of Docker has no address`);
  return address;
}

/** The programs are this host's own, so the image has only the names that lead to them. */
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
