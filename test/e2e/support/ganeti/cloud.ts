/** Three packaged hosts on Ceph, with Ganeti's daemons: what docs/guides/ganeti.md takes for granted. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { NAMESPACE_PREFIX } from '../../../../chaos/ceph/cluster.ts';
import type { AtEnd } from '../../../../chaos/process/ending.ts';
import { CEPH_TOOLS } from '../ceph.ts';
import { readSections, stepsOf, typeStep } from '../guide.ts';
import type { Host } from '../host.ts';
import { readPoolBytes, waitForVoters } from '../host-cluster.ts';
import { SETUP_TOOLS, type usePackage } from '../host-setup.ts';
import { Hosts, type Variant } from '../hosts.ts';

/** For `requireTools`. */
export const GANETI_TOOLS = [...SETUP_TOOLS, ...CEPH_TOOLS, 'host-variants'];
export const GUIDE = readSections('docs/guides/ganeti.md');
export const NODES = [1, 2, 3];

const NAMESPACE = `${NAMESPACE_PREFIX}ganeti`;
const INSTANCES = ['web', 'db', 'mail', 'wiki', 'router', 'router2'];
/** Only Ganeti 3.0 resolves the names of instances. Without a domain, they are the same in both versions. */
const NAMES = [...NODES.map((node) => `node${node}.test node${node}`), 'cluster.test', ...INSTANCES];
const ADDRESSES = ['127.0.0.1 localhost', ...NAMES.map((name, index) => `10.0.0.${index + 1} ${name}`)];

const PREPARE_HOST = `
  echo '${ADDRESSES.join('\n')}' >/etc/hosts
  grep -E '^(.global.|fsid|mon.host)' /ceph/ceph.conf >/etc/ceph/ceph.conf
  grep -A 1 -F '[client.archipelago]' /ceph/keyring |
    install -m 640 -g archipelago /dev/stdin /etc/ceph/ceph.client.archipelago.keyring
  mkdir -p /srv/ganeti/file-storage
  echo /srv/ganeti/file-storage >/etc/ganeti/file-storage-paths`;

/**
 * The secondary address has no name, as exports on Debian 13 require. Ganeti looks for the bridge in /sys, which
 * systemd-nspawn mounts from outside the host's network namespace.
 */
const configureNetwork = (node: number) => `
  ip address add 10.0.1.${node}/24 dev eth0
  ip link add guests up type bridge
  mount --mkdir -t sysfs -o ro sysfs /run/sysfs
  for path in class/net devices/virtual/net; do mount --bind /run/sysfs/$path /sys/$path; done`;

const INIT_GANETI = `
  gnt-cluster init --enabled-hypervisors=kvm --enabled-disk-templates=file --master-netdev=eth0 --no-etc-hosts \\
    --specs-disk-size=min=16 --specs-mem-size=min=32 -B memory=32M -N mode=bridged,link=guests \\
    -H kvm:kvm_path=/mnt/shared/qemu,kernel_path=,initrd_path=,vhost_net=false --secondary-ip=10.0.1.1 cluster.test
  gnt-node add --no-ssh-key-check --secondary-ip=10.0.1.2 node2.test
  gnt-node add --no-ssh-key-check --secondary-ip=10.0.1.3 node3.test`;

interface Volume {
  readonly size: number;
  readonly labels: Readonly<Record<string, string>>;
}

export class GanetiCloud {
  /** The directory of this machine that the hosts have at /mnt/shared. */
  readonly shared: string;
  private readonly hosts: readonly Host[];

  private constructor(hosts: readonly Host[], shared: string) {
    this.hosts = hosts;
    this.shared = shared;
  }

  /** node1 is Ganeti's master. The provider is not installed. */
  static async start(atEnd: AtEnd, variant: Variant, addHost: ReturnType<typeof usePackage>): Promise<GanetiCloud> {
    const network = await Hosts.create(atEnd, variant);
    const shared = network.directory('shared');
    copyFileSync(join(import.meta.dirname, 'qemu'), join(shared, 'qemu'));
    const nspawn = [
      `--bind-ro=${await network.startCeph()}:/ceph`,
      `--bind=${shared}:/mnt/shared`,
      '--capability=CAP_NET_ADMIN',
    ];
    const cloud = new GanetiCloud(await Promise.all(NODES.map(() => addHost(network, { nspawn }))), shared);
    for (const node of NODES) {
      await cloud.host(node).run(`
        echo node${node}.test >/etc/hostname; hostname -F /etc/hostname
        ${PREPARE_HOST}
        ${configureNetwork(node)}`);
    }
    await cloud.run(`archipelago cluster init --listen 10.0.0.1 --objects 127.0.0.1:8080 \\
      --store rados --ceph-user client.archipelago --ceph-namespace ${NAMESPACE}`);
    for (const node of NODES.slice(1)) {
      await cloud.host(node).run(`ssh node1 archipelago cluster invite |
        archipelago cluster join - --name n${node} --listen 10.0.0.${node} --objects 127.0.0.1:8080`);
    }
    await cloud.run(INIT_GANETI);
    await cloud.waitForVoters();
    return cloud;
  }

  host(node: number): Host {
    return this.hosts[node - 1]!;
  }

  /** Runs a script on the master. */
  run(script: string): Promise<string> {
    return this.host(1).run(script);
  }

  /** A GET of the admin API. */
  async get<Value>(path: string): Promise<Value> {
    const socket = '/srv/archipelago-data/n1/admin.sock';
    return JSON.parse(await this.run(`curl -sS --fail-with-body --unix-socket ${socket} 'http://node/v1/${path}'`));
  }

  /** Runs the command blocks of a section of the guide, and resolves to their output. */
  async follow(title: string): Promise<string> {
    const output: string[] = [];
    for (const step of stepsOf(title, GUIDE)) output.push(await typeStep(this.hosts, step));
    return output.join('\n');
  }

  /** Creates an account, and resolves to the command prefix with which its owner runs the CLI. */
  async createAccount(name: string): Promise<string> {
    const { authUrl, key } = JSON.parse(await this.run(`archipelago account create ${name} --json`));
    // The gateways start with the first account.
    for (const host of this.hosts)
      await host.run('curl -fsS --retry 120 --retry-delay 1 --retry-connrefused 127.0.0.1:8080/healthcheck');
    return `ST_AUTH=${authUrl} ST_USER=${name}:admin ST_KEY=${key} archipelago`;
  }

  async primaryNode(instance: string): Promise<number> {
    return Number(/\d/.exec(await this.run(`gnt-instance list --no-headers -o pnode ${instance}`))![0]);
  }

  volume(name: string): Promise<Volume> {
    return this.get(`volumes/${name}`);
  }

  /** Reads the start of a volume or snapshot through node1. */
  async read(name: string, bytes: number): Promise<Buffer> {
    const source = `"$(archipelago volume uri ${name})"`;
    await this.run(`qemu-img dd -f raw bs=${bytes} count=1 if=${source} of=/mnt/shared/read.raw`);
    return readFileSync(join(this.shared, 'read.raw'));
  }

  /** Boots a host after a power cut. */
  async powerOn(node: number): Promise<void> {
    await this.host(node).boot();
    await this.host(node).run(configureNetwork(node));
    await this.waitForVoters();
  }

  waitForVoters(): Promise<void> {
    return waitForVoters(() => this.get('cluster'));
  }

  poolBytes(): Promise<number> {
    return readPoolBytes(this.host(1), NAMESPACE);
  }
}
