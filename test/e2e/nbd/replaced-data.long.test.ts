/** A guest never finds other data than it left: each kind of definition, against each way to replace its data. */
import { appendFileSync, cpSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import {
  DATA_RANGE,
  DEFINITIONS,
  type Definition,
  type Finding,
  type Guest,
  printDefinition,
  startGuest,
  VOLUME_BYTES,
} from '../support/defined-guests.ts';
import { NewNode } from '../support/new-node.ts';

type Change = (site: Site, name: string) => Promise<unknown>;

class Site {
  readonly cluster: Cluster;
  qemuOptions: string[] = [];
  nbdSection = '';

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  static async start(usesTls = false): Promise<Site> {
    const site = new Site(await startCluster({ nodes: 1, store: 'file' }));
    const { host } = loadConfig(site.file('n1/node.toml')).objects!;
    site.nbdSection = `\n[nbd]\nlisten = "${host}:19989"\ninsecure = true\n`;
    await site.restart(async () => {
      if (!usesTls) return site.listenOnTcp();
      const { client } = await configureTls(site.cluster.directory, host);
      site.qemuOptions = [`--object=tls-creds-x509,id=tls0,endpoint=client,dir=${client}`];
    });
    return site;
  }

  get admin() {
    return this.cluster.admin('n1');
  }

  file(name: string): string {
    return join(this.cluster.directory, name);
  }

  listenOnTcp(): void {
    appendFileSync(this.file('n1/node.toml'), this.nbdSection);
  }

  async restart(whileDown?: () => unknown): Promise<void> {
    await this.cluster.down();
    await whileDown?.();
    await this.cluster.up();
  }

  async create(name: string, force = false): Promise<void> {
    await this.admin.request('createVolume', { body: { name, size: VOLUME_BYTES, force } });
    if (this.qemuOptions.length > 0)
      await this.admin.request('grantAccess', { name, body: { client: 'host7', snapshots: true } });
  }

  /** Creates a volume for each definition, with a snapshot from before its guest. */
  async define(prefix: string, definitions: Record<string, Definition> = DEFINITIONS) {
    const disks: { name: string; image: string }[] = [];
    for (const [kind, definition] of Object.entries(definitions)) {
      const name = `${prefix}, ${kind}`;
      await this.create(name);
      await this.admin.request('snapshotVolume', { name, body: { name: `${name}@empty` } });
      disks.push({ name, image: await printDefinition(this.admin, name, definition) });
    }
    return disks;
  }

  run(disks: readonly { name: string; image: string }[]) {
    return Promise.all(
      disks.map(async (disk) => {
        const guest = startGuest(disk.image, this.qemuOptions);
        await guest.boot();
        expect(await guest.write(), disk.name).toBe('its data');
        return { ...disk, ...guest };
      }),
    );
  }
}

const resize = ({ admin }: Site, name: string, size: number, force = false) =>
  admin.request('resizeVolume', { name, body: { size, shrink: size < VOLUME_BYTES, force } });

/** Each leaves zeros under the name. */
const CHANGES: Record<string, Change> = {
  revert: ({ admin }, name) => admin.request('revertVolume', { name, body: { snapshot: `${name}@empty` } }),
  async 'shrink and grow'(site, name) {
    await resize(site, name, 1 << 20);
    await resize(site, name, VOLUME_BYTES);
  },
  async 'forced shrink and grow'(site, name) {
    await resize(site, name, 1 << 20, true);
    await resize(site, name, VOLUME_BYTES);
  },
  async 'rm and create'(site, name) {
    await site.admin.request('removeVolume', { name, query: {} });
    await site.create(name);
  },
  async 'rename and create'(site, name) {
    await site.admin.request('renameVolume', { name, body: { name: `${name}, old` } });
    await site.create(name, true);
  },
};

/** Returns false if the cluster has protected the guest. */
async function attempt(change: Promise<unknown>): Promise<boolean> {
  try {
    await change;
    return true;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'in-use') return false;
    throw error;
  }
}

async function namesThatFind(finding: Finding, guests: readonly Guest[]) {
  const findings = await Promise.all(guests.map((guest) => guest.look(finding === 'its data' ? 60 : 5)));
  return guests.filter((_, index) => findings[index] === finding).map(({ name }) => name);
}

const namesOf = (guests: readonly { name: string }[]) => guests.map(({ name }) => name);

async function runForEachChange(site: Site, definitions?: Record<string, Definition>) {
  const guests: (Guest & { change: Change })[] = [];
  for (const [prefix, change] of Object.entries(CHANGES))
    for (const guest of await site.run(await site.define(prefix, definitions))) guests.push({ ...guest, change });
  return guests;
}

const TCP_DEFINITIONS = Object.fromEntries(Object.entries(DEFINITIONS).filter(([kind]) => kind.startsWith('tcp')));

requireTools(['qemu-io', 'openssl'])('a guest', () => {
  describe('finds no other data after a change of its volume', () => {
    daemonTest('while it is connected, or when it reconnects later', async () => {
      const site = await Site.start();
      // A forced shrink is for an attached guest that no longer uses the end of its disk.
      const guests = (await runForEachChange(site)).filter(({ name }) => !name.startsWith('forced shrink'));
      await Promise.all(guests.map(({ name, change }) => attempt(change(site, name))));
      expect.soft(await namesThatFind('OTHER DATA', guests)).toEqual([]);
      await site.restart();
      expect(await namesThatFind('OTHER DATA', guests)).toEqual([]);
    });

    daemonTest('while it is disconnected', async () => {
      const site = await Site.start();
      const guests = await runForEachChange(site);
      const unchanged = await site.run(await site.define('unchanged'));
      await site.restart();
      await Promise.all(guests.map(({ name, change }) => attempt(change(site, name))));
      expect.soft(await namesThatFind('its data', unchanged)).toEqual(namesOf(unchanged));
      expect(await namesThatFind('OTHER DATA', guests)).toEqual([]);
    });

    daemonTest('after `volume disconnect`, also over TLS', async () => {
      const site = await Site.start(true);
      const guests = await runForEachChange(site);
      await site.restart();
      await Promise.all(
        guests.map(async ({ name, change }) => {
          await site.admin.request('disconnectClients', { name, body: {} });
          await attempt(change(site, name));
        }),
      );
      expect(await namesThatFind('OTHER DATA', guests)).toEqual([]);
    });

    daemonTest("after a reboot of its node's host", async () => {
      const site = await Site.start();
      const guests = await runForEachChange(site, TCP_DEFINITIONS);
      await site.restart(() => {
        const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
        const file = site.file('n1/raft/writers.json');
        writeFileSync(file, readFileSync(file, 'utf8').replaceAll(bootId, 'earlier'));
      });
      await Promise.all(guests.map(({ name, change }) => attempt(change(site, name))));
      expect(await namesThatFind('OTHER DATA', guests)).toEqual([]);
    });
  });

  daemonTest('continues on a volume that has returned from the trash', async () => {
    const site = await Site.start();
    await site.admin.request('setTrashRetention', { body: { retentionMs: 3_600_000 } });
    const { bound: _, ...definitions } = DEFINITIONS;
    const guests = await site.run(await site.define('disk', definitions));
    await site.restart();
    for (const { name } of guests) {
      await site.admin.request('removeVolume', { name, query: {} });
      await site.admin.request('restoreFromTrash', { name, body: {} });
    }
    expect(await namesThatFind('its data', guests)).toEqual(namesOf(guests));
  });

  daemonTest('of a snapshot does not reach the next snapshot of that name', async () => {
    const site = await Site.start();
    await site.create('disk');
    const snapshot = (name: string) => site.admin.request('snapshotVolume', { name: 'disk', body: { name } });
    await qemuIo(site.cluster.uri('disk', 'n1'), `write -P 7 ${DATA_RANGE}`);
    const guests: Guest[] = [];
    for (const kind of ['qemu', 'tcp qemu'] as const) {
      await snapshot(kind);
      guests.push({ name: kind, ...startGuest(await printDefinition(site.admin, kind, DEFINITIONS[kind]), ['-r']) });
    }
    expect(await namesThatFind('its data', guests)).toEqual(namesOf(guests));
    await qemuIo(site.cluster.uri('disk', 'n1'), `write -P 8 ${DATA_RANGE}`);
    await site.restart();
    for (const { name } of guests) {
      await site.admin.request('removeVolume', { name, query: {} });
      await snapshot(name);
    }
    expect(await namesThatFind('OTHER DATA', guests)).toEqual([]);
  });

  daemonTest('does not reach a reinstalled cluster, unless it starts there by name', async () => {
    const site = await Site.start();
    const disks = await site.define('disk');
    const guests = await site.run(disks);
    await site.cluster.down();
    rmSync(site.cluster.directory, { recursive: true });
    await site.cluster.up('--nodes', '1');
    await site.restart(() => site.listenOnTcp());
    await site.define('disk');
    expect.soft(await namesThatFind('errors', guests)).toEqual(namesOf(guests));
    const started = disks.map(({ name, image }) => ({ name, ...startGuest(image) }));
    await Promise.all(started.map((guest) => guest.boot()));
    expect(await namesThatFind('OTHER DATA', started)).toEqual(['disk, uri', 'disk, qemu']);
  });

  daemonTest('gets errors from a restored cluster that has the address and the socket of the lost one', async () => {
    const site = await Site.start();
    const { bound: _, ...definitions } = DEFINITIONS;
    const disks = await site.define('disk', definitions);
    const guests = await site.run(disks);
    await site.cluster.down();
    const node = new NewNode(site.cluster, 'n9');
    node.prepare('n1');
    appendFileSync(node.config, `${site.nbdSection}socket = "${site.file('n1/nbd.sock')}"\n`);
    await site.cluster.json('cluster', 'restore', '--config', node.config);
    await node.start();
    expect(await namesThatFind('errors', guests)).toEqual(namesOf(guests));
    await Promise.all(guests.map((guest) => guest.stop()));
    const started = disks.map(({ name, image }) => ({ name, ...startGuest(image) }));
    await Promise.all(started.map((guest) => guest.boot()));
    expect(await namesThatFind('its data', started)).toEqual(namesOf(started));
  });

  daemonTest('gets errors after a recovery from an earlier store, and starts again with its definition', async () => {
    const site = await Site.start();
    const { bound: _, ...definitions } = DEFINITIONS;
    const disks = await site.define('disk', definitions);
    await site.restart(() => cpSync(site.file('store'), site.file('earlier'), { recursive: true }));
    const guests = await site.run(disks);
    await site.restart(async () => {
      rmSync(site.file('store'), { recursive: true });
      renameSync(site.file('earlier'), site.file('store'));
      await site.cluster.json('node', 'recover', '--config', site.file('n1/node.toml'), '--i-accept-loss');
    });
    await site.cluster.json('gc', 'adopt');
    for (const { name } of disks) await site.admin.request('acceptVolume', { name, body: { acceptLoss: true } });
    expect(await namesThatFind('errors', guests)).toEqual(namesOf(guests));
    await Promise.all(guests.map((guest) => guest.stop()));
    await site.run(disks);
  });
});
