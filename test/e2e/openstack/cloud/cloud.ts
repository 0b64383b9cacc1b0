/**
 * Three packaged hosts on Ceph, with Debian 13's OpenStack: what docs/guides/openstack.md takes for granted. Host 1 is
 * the controller, and hosts 2 and 3 run guests. Only Neutron is a stand-in.
 */
import { writeFileSync } from 'node:fs';
import { NAMESPACE_PREFIX } from '../../../../chaos/ceph/cluster.ts';
import type { AtEnd } from '../../../../chaos/process/ending.ts';
import { resumingBootSector } from '../../../../chaos/process/qemu/guest.ts';
import { readSections, type Step, stepsOf } from '../../support/guide.ts';
import type { Host } from '../../support/host.ts';
import { readPoolBytes, waitForVoters } from '../../support/host-cluster.ts';
import { SETUP_TOOLS, type usePackage } from '../../support/host-setup.ts';
import { Hosts } from '../../support/hosts.ts';
import { eventually } from '../../support/wait.ts';
import { AS_ADMIN, CONTROLLER_SCRIPTS, computeScript, KEYSTONE_URL } from './services.ts';

/** For `requireTools`. */
export const CLOUD_TOOLS = [...SETUP_TOOLS, 'openstack-cloud'];
export const GUIDE = readSections('docs/guides/openstack.md');
/** The sections of the guide that `install` follows. */
export const INSTALLATION = [
  'Install the drivers',
  'Configure the services',
  'Offer object storage',
  'Back up volumes',
];

const NODES = [1, 2, 3];
const NAMESPACE = `${NAMESPACE_PREFIX}openstack`;
const WAIT_MS = 5 * 60_000;
const PARTITION_TABLE_OFFSET = 446;
/** `cli; hlt` */
const HALT = Buffer.from('faf4', 'hex');

const PREPARE_HOST = `
  printf '127.0.0.1 localhost\\n${NODES.map((node) => `10.0.0.${node} host${node}\\n`).join('')}' >/etc/hosts
  grep -E '^(.global.|fsid|mon.host)' /ceph/ceph.conf >/etc/ceph/ceph.conf
  grep -A 1 -F '[client.archipelago]' /ceph/keyring |
    install -m 640 -g archipelago /dev/stdin /etc/ceph/ceph.client.archipelago.keyring
  cp /mnt/shared/cert.pem /usr/local/share/ca-certificates/cloud.crt
  update-ca-certificates
  cp /var/packages/python3-*.deb .`;

const CREATE_CERTIFICATE = `
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=cloud -keyout /mnt/shared/key.pem -out /mnt/shared/cert.pem \\
    -addext subjectAltName=${NODES.map((node) => `IP:10.0.0.${node}`).join(',')} -addext keyUsage=digitalSignature,keyCertSign`;

const openPorts = (node: number) => `
  cd /srv/archipelago-data/n${node}
  install -m 600 -o archipelago /mnt/shared/{cert,key}.pem .
  printf '\\n[%s]\\nlisten = "10.0.0.${node}:%s"\\ncert = "cert.pem"\\nkey = "key.pem"\\n' http 7003 objects 8443 >>node.toml
  systemctl restart archipelago@n${node}`;

/** This cloud's Keystone has no TLS, which saves CPU time. That of `keystone.long` has it. */
const withPlainKeystone = (command: string) =>
  command.replace('"https://10.0.0.1:5000/v3"', `"${KEYSTONE_URL}"\\ninsecure = true`);

export class OpenStackCloud {
  /** The directory of this machine that the hosts have at /mnt/shared. */
  readonly shared: string;
  private readonly hosts: readonly Host[];

  private constructor(hosts: readonly Host[], shared: string) {
    this.hosts = hosts;
    this.shared = shared;
  }

  /** The drivers are not installed. The hosts have this directory at /mnt/cloud. */
  static async start(atEnd: AtEnd, addHost: ReturnType<typeof usePackage>): Promise<OpenStackCloud> {
    const network = await Hosts.create(atEnd, 'openstack-cloud');
    const shared = network.directory('shared');
    const nspawn = [
      `--bind-ro=${await network.startCeph({ osdSizeBytes: 60 * 2 ** 30, hasManager: true })}:/ceph`,
      `--bind=${shared}:/mnt/shared`,
      `--bind-ro=${import.meta.dirname}:/mnt/cloud`,
    ];
    const cloud = new OpenStackCloud(await Promise.all(NODES.map(() => addHost(network, { nspawn }))), shared);
    await cloud.run(CREATE_CERTIFICATE);
    for (const host of cloud.hosts) await host.run(PREPARE_HOST);
    await cloud.createCluster();
    for (const script of CONTROLLER_SCRIPTS) await cloud.host(1).run(script);
    await Promise.all(cloud.hosts.slice(1).map((host) => host.run(computeScript(host.address))));
    return cloud;
  }

  host(node: number): Host {
    return this.hosts[node - 1]!;
  }

  /** Runs a script on the controller, with the credentials of OpenStack's admin. */
  run(script: string): Promise<string> {
    return this.host(1).run(`${AS_ADMIN}\n${script}`);
  }

  /** Runs an `openstack` command that has output. */
  async openstack<Value = Record<string, unknown>>(command: string): Promise<Value> {
    return JSON.parse(await this.run(`openstack ${command} --format json`));
  }

  /** A GET of the admin API. */
  async get<Value>(path: string): Promise<Value> {
    const socket = '/srv/archipelago-data/n1/admin.sock';
    return JSON.parse(await this.run(`curl -sS --fail-with-body --unix-socket ${socket} 'http://node/v1/${path}'`));
  }

  /** Runs the command blocks of a section of the guide, and resolves to their output. */
  async follow(title: string): Promise<string> {
    const output: string[] = [];
    for (const step of stepsOf(title, GUIDE)) output.push(await this.type(step));
    return output.join('\n');
  }

  type({ host, command }: Step): Promise<string> {
    return this.host(host).run(`exec 2>&1\n${AS_ADMIN}\n${withPlainKeystone(command)}`);
  }

  /** Writes a raw image of 1 GiB to the controller: a guest that writes numbers, space for those, and random data. */
  async createImageFile(name: string): Promise<void> {
    this.writeBootSector(name, resumingBootSector());
    await this.run(`head -c 1020M /dev/urandom >>${name}`);
  }

  /** Uploads the image `idle`. Its guest only halts, and a SCSI disk can be detached without its cooperation. */
  async uploadIdleImage(): Promise<void> {
    this.writeBootSector('idle.raw', resumingBootSector().fill(HALT, 0, PARTITION_TABLE_OFFSET));
    await this.run(`openstack image create --public --disk-format raw --file idle.raw idle \\
      --property={hw_disk_bus=scsi,hw_scsi_model=virtio-scsi,os_shutdown_timeout=0}`);
  }

  /** Follows the guide until the cloud can boot guests. */
  async install(): Promise<void> {
    for (const title of INSTALLATION) {
      await this.follow(title);
      await this.waitForVoters();
    }
    await this.waitUntil(
      'Nova has both compute hosts',
      `cd /; runuser -u nova -- nova-manage cell_v2 discover_hosts
      [ "$(openstack hypervisor list -f value | wc -l)" = 2 ]`,
    );
    await this.waitUntil('Cinder has a backend', 'cinder get-pools | grep archipelago');
    await this.run(`openstack flavor create --ram 64 --disk 1 --vcpus 1 small
      openstack quota set --volumes -1 --snapshots -1 --gigabytes -1 admin`);
    await this.uploadIdleImage();
  }

  /** Repeats a script on the controller until it succeeds. */
  async waitUntil(what: string, script: string): Promise<void> {
    const succeeds = async () => (await this.host(1).try(`${AS_ADMIN}\n${script}`)).status === 0;
    await eventually(what, succeeds, WAIT_MS);
  }

  waitForVoters(): Promise<void> {
    return waitForVoters(() => this.get('cluster'));
  }

  poolBytes(): Promise<number> {
    return readPoolBytes(this.host(1), NAMESPACE);
  }

  /** Writes a file of 4 MiB. Glance and Cinder check its partition table. */
  private writeBootSector(name: string, sector: Buffer): void {
    sector.write('800002008300ff000020000000e01f00', PARTITION_TABLE_OFFSET, 'hex');
    writeFileSync(this.host(1).path(`/root/${name}`), Buffer.concat([sector], 4 * 2 ** 20));
  }

  private async createCluster(): Promise<void> {
    await this.run(`archipelago cluster init --listen 10.0.0.1 \\
      --store rados --ceph-user client.archipelago --ceph-namespace ${NAMESPACE}`);
    for (const node of NODES.slice(1)) {
      await this.host(node).run(`ssh host1 archipelago cluster invite |
        archipelago cluster join - --name n${node} --listen 10.0.0.${node}`);
    }
    for (const node of NODES) {
      await this.waitForVoters();
      await this.host(node).run(openPorts(node));
    }
    await this.waitForVoters();
  }
}
