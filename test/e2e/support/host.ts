/** One host of hosts.ts. */
import { readFileSync, realpathSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { type Ended, run, runToEnd } from './processes.ts';
import { eventually } from './wait.ts';

export const SCRIPTS = join(import.meta.dirname, 'hosts');
const CHECKOUT = resolve(import.meta.dirname, '../../..');
const MODULES = '/usr/local/lib/node_modules';
const ENVIRONMENT = [
  'HOME=/root',
  'LANG=C.UTF-8',
  'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin',
  'DEBIAN_FRONTEND=noninteractive',
];

export interface Network {
  readonly folder: string;
  /** The root file system, which no host changes. */
  readonly root: string;
  /** Options of nsenter for the namespaces around the hosts. */
  readonly enter: readonly string[];
}

export interface HostOptions {
  /** Adds Node, npm and this checkout, read-only, where `npm install --global` puts it. Installs no unit. */
  readonly npm?: boolean;
  /** The working directory of scripts; root's home directory by default. */
  readonly directory?: string;
  /** More options of systemd-nspawn, such as `--bind=HERE:THERE` and `--bind-ro=HERE:THERE`. */
  readonly nspawn?: readonly string[];
  /**
   * `unified`, the default, is cgroup v2 alone. With `all` the host has a cgroup in each hierarchy of this machine, as
   * container runtimes need.
   */
  readonly cgroups?: 'unified' | 'all';
}

export class Host {
  readonly address: string;
  private readonly network: Network;
  private readonly number: number;
  private readonly options: HostOptions;
  private running: { readonly init: number; readonly ended: Promise<Ended> } | null = null;

  constructor(network: Network, number: number, options: HostOptions) {
    this.address = `10.0.0.${number}`;
    this.network = network;
    this.number = number;
    this.options = options;
  }

  /** Resolves when the host has reached multi-user.target. */
  async boot(): Promise<void> {
    const { folder, root, enter } = this.network;
    const { npm = false, nspawn = [], cgroups = 'unified' } = this.options;
    const boot = [
      join(SCRIPTS, 'boot'),
      folder,
      String(this.number),
      root,
      cgroups,
      ...(npm ? npmMounts() : []),
      ...nspawn,
    ];
    const ended = runToEnd('nsenter', [...enter, 'unshare', '--mount', ...boot]);
    let failure: Ended | null = null;
    void ended.then((result) => {
      failure = result;
    });
    await eventually(`${this.address} has booted`, async () => {
      if (failure !== null) throw new Error(`${this.address} did not boot:\n${failure.stdout}${failure.stderr}`);
      const init = this.findInit();
      if (init !== null) this.running = { init, ended };
      return init !== null && (await this.state('multi-user.target')) === 'active';
    });
    if (npm)
      await this.run(
        `cd /usr/local/bin; ln -sf ${MODULES}/npm/bin/npm-cli.js npm; for name in archipelago vlmc; ` +
          `do ln -sf ${MODULES}/archipelago/bin/$name.js $name; done`,
      );
  }

  /** A clean shutdown. */
  shutDown(): Promise<void> {
    // systemd powers off at SIGRTMIN+4.
    return this.stop((init) => run('kill', ['-s', 'RTMIN+4', String(init)]));
  }

  async reboot(): Promise<void> {
    // systemd-nspawn exits when the host reboots.
    await this.stop(() => this.enter('systemctl', 'reboot'));
    await this.boot();
  }

  /**
   * The link goes down and all processes die. Unsynced data of mapped volumes is lost; that of the host's own disk is
   * not.
   */
  cutPower(): Promise<void> {
    return this.stop(async (init) => {
      await run('nsenter', [...this.network.enter, 'ip', 'link', 'delete', `host${this.number}`]);
      process.kill(init, 'SIGKILL');
    });
  }

  /** Returns the output of `systemctl is-active`. */
  async state(unit: string): Promise<string> {
    return (await this.enter('systemctl', 'is-active', unit)).stdout.trim();
  }

  /** Runs a script that must succeed, and resolves to its trimmed output. */
  async run(script: string): Promise<string> {
    const { status, stdout, stderr } = await this.try(script);
    if (status !== 0) throw new Error(`on ${this.address}, with status ${status}:\n${script}\n${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Runs a bash script up to its first failure, like a login session: as root, in a scope unit. */
  try(script: string): Promise<Ended> {
    return this.enter(
      'systemd-run',
      '--quiet',
      '--scope',
      '--collect',
      'bash',
      '-eo',
      'pipefail',
      '-c',
      `cd ${this.options.directory ?? ''}\n${script}`,
    );
  }

  /** Translates an absolute path of the running host to a path on this machine, for node:fs. */
  path(path: string): string {
    return `/proc/${this.init()}/root${path}`;
  }

  private enter(...command: string[]): Promise<Ended> {
    const unprivileged = ['setpriv', '--bounding-set=-sys_module,-sys_time,-sys_rawio'];
    return runToEnd('nsenter', [
      '--all',
      `--target=${this.init()}`,
      ...unprivileged,
      'env',
      '--ignore-environment',
      ...ENVIRONMENT,
      ...command,
    ]);
  }

  private init(): number {
    if (this.running === null) throw new Error(`${this.address} is not running`);
    return this.running.init;
  }

  /** Process 1 of the host, once it is systemd. Until then its root may be that of this machine. */
  private findInit(): number | null {
    const cgroup = /^cgroup2 (.*)$/m.exec(readFileSync(join(this.network.folder, 'cgroups'), 'utf8'))![1]!;
    const pids = readIfPresent(`${cgroup}/host${this.number}/payload/init.scope/cgroup.procs`).split('\n');
    const init = pids.find((pid) => /^NSpid:.*\t1$/m.test(readIfPresent(`/proc/${pid}/status`)));
    return init === undefined ? null : Number(init);
  }

  /** Loop devices belong to the kernel, so those that the host leaves attached are detached here. */
  private async stop(signal: (init: number) => Promise<unknown>): Promise<void> {
    if (this.running === null) return;
    const { init, ended } = this.running;
    const devices = await this.enter('bash', '-c', readFileSync(join(SCRIPTS, 'loop-devices'), 'utf8'));
    await signal(init);
    this.running = null;
    await ended;
    for (const [, name, sequence] of devices.stdout.matchAll(/^(loop\d+) (\d+)$/gm)) {
      if (readIfPresent(`/sys/block/${name}/diskseq`).trim() === sequence)
        await runToEnd('losetup', ['--detach', `/dev/${name}`]);
    }
  }
}

export function childOf(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'));
}

function npmMounts(): string[] {
  const programs = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'npm'));
  const npm = dirname(dirname(realpathSync(programs.find((program) => readIfPresent(program) !== '')!)));
  return [`${process.execPath}:/usr/local/bin/node`, `${npm}:${MODULES}/npm`, `${CHECKOUT}:${MODULES}/archipelago`].map(
    (mount) => `--bind-ro=${mount}`,
  );
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return ''; // processes and cgroups come and go
  }
}
