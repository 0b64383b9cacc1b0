/**
 * Clean Debian hosts under real systemd, in containers of systemd-nspawn. The hosts of a test are 10.0.0.1, 10.0.0.2
 * and so on, on a bridge with no route out. Root can `ssh` between them, and apt installs from a local directory.
 * hosts/debian lists their packages.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CephOptions } from '../../../chaos/ceph/cluster.ts';
import { type AtEnd, Ending } from '../../../chaos/process/ending.ts';
import { LEAVE_DEVICES } from '../../../chaos/process/hosts.ts';
import { startCephOf } from './ceph-releases.ts';
import { childOf, Host, type HostOptions, type Network, SCRIPTS } from './host.ts';
import { atTestEnd, run } from './processes.ts';
import { eventually } from './wait.ts';

/** For `requireTools`. */
export const HOST_TOOLS = ['root', 'systemd-nspawn', 'mmdebstrap', 'apt-ftparchive', 'host-packages', 'ip'];

/** Systems for the long tier. The first two have Ganeti, and need the tool `host-variants`; the third needs its own. */
export type Variant = 'debian-12' | 'debian-13' | 'openstack-cloud';

interface HostsCephOptions extends Pick<CephOptions, 'osdSizeBytes'> {
  readonly hasManager?: boolean;
}

const BRIDGE_ADDRESS = '10.0.0.254';

export class Hosts {
  private readonly network: Network;
  private readonly ending: Ending;
  private count = 0;

  private constructor(network: Network, ending: Ending) {
    this.network = network;
    this.ending = ending;
  }

  /** A network without hosts. The first call on a machine builds the root file system, which takes a minute or two. */
  static async create(atEnd: AtEnd = atTestEnd, variant?: Variant): Promise<Hosts> {
    const root = (await run(join(SCRIPTS, 'debian'), ['root', variant ?? ''])).trim();
    const folder = mkdtempSync(join(tmpdir(), 'hosts-'));
    const ending = new Ending();
    atEnd(() => ending.run());
    const holder = spawn(join(SCRIPTS, 'network'), [folder], {
      stdio: ['pipe', 'ignore', 'inherit'],
      env: { ...process.env, LEAVE_DEVICES },
    });
    const closed = once(holder, 'close');
    ending.add(() => {
      holder.stdin.end();
      return closed;
    });
    await eventually('the network exists', () => {
      if (holder.exitCode !== null) throw new Error(`hosts/network ended with ${holder.exitCode}`);
      return existsSync(join(folder, 'ready'));
    });
    const enter = [`--target=${childOf(childOf(holder.pid!))}`, '--net', '--mount', '--pid'];
    return new Hosts({ folder, root, enter }, ending);
  }

  /** Boots the next host. */
  async add(options: HostOptions = {}): Promise<Host> {
    const host = new Host(this.network, ++this.count, options);
    this.ending.add(() => host.cutPower());
    await host.boot();
    return host;
  }

  /** A directory of this machine that is removed with the hosts, for `binds`. */
  directory(name: string): string {
    const path = join(this.network.folder, 'directories', name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  /**
   * Starts a Ceph cluster of chaos/ceph on the bridge. Resolves to its directory, which has `ceph.conf` and `keyring`.
   * It runs the Ceph of the hosts' system if that has the daemons, and otherwise that of this machine.
   */
  async startCeph({ hasManager, ...size }: HostsCephOptions = {}): Promise<string> {
    const options = { directory: this.directory('ceph'), osds: 1, address: BRIDGE_ADDRESS, ...size };
    await startCephOf(this.network.root, { ...options, hasManager }, ['nsenter', ...this.network.enter]);
    return options.directory;
  }
}
