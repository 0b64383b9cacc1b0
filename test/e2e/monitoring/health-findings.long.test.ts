/** Causes each health finding on a real cluster, sees it in the API, the metrics and the CLI, and sees it clear. */
import { join } from 'node:path';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { type FileService, serveObjects } from '../../../chaos/process/file-service.ts';
import { previousLauncher } from '../../../chaos/process/released.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { HEALTH_CODES } from '../../../src/api/health/codes.ts';
import type { HealthView } from '../../../src/api/health/health.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { cli } from '../../gateway/cli/run.ts';
import { DISK_TOOLS, OvercommittedDisk } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { type Cluster, shareCluster, startCluster } from '../support/cluster.ts';
import { CLASS_FAULTS } from '../support/health/class-faults.ts';
import { objectFaults, WORKER_FAULTS } from '../support/health/data-faults.ts';
import { type Fault, ownDisk, PATIENCE } from '../support/health/fault.ts';
import { gatewayFaults } from '../support/health/gateway-faults.ts';
import { IO_FAULTS, moveToNamespace, prepareIoFaults } from '../support/health/io-faults.ts';
import {
  LONELY_JOIN,
  MEMBER_FAULTS,
  OLDER_MEMBER,
  PARTIAL_UPGRADE,
  SECOND_NODE,
  UNFINISHED_UPGRADE,
} from '../support/health/member-faults.ts';
import { NODE_FAULTS } from '../support/health/node-faults.ts';
import { MISSING_CLASS, STANDBY_FAULTS } from '../support/health/standby-faults.ts';
import {
  failedWriteBack,
  KEY_FAULTS,
  KILLED_OSD,
  LOST_BASE_BLOCK,
  MISSING_CACHE_DISK,
  MISSING_MANAGER,
  STORE_FAULTS,
} from '../support/health/store-faults.ts';
import { UNREACHABLE_TARGET, VERSIONED_BUCKET } from '../support/health/target-faults.ts';
import { unpackCluster } from '../support/samples.ts';

const STATUSES = ['ok', 'warning', 'critical'];
const SINGLE = { store: 'file', nodes: 1, prepare: ownDisk('store') } as const;

const summarize = ({ status, findings }: HealthView) => ({
  status,
  findings: Object.fromEntries(findings.map(({ code, severity }) => [code, severity])),
});

function summarizeMetrics(text: string) {
  const series = text.matchAll(/^archipelago_health_finding\{code="(.+)",severity="(.+)"\} 1$/gm);
  return {
    status: STATUSES[Number(/^archipelago_health_status (\d)$/m.exec(text)?.[1])],
    findings: Object.fromEntries(Array.from(series, ([, code, severity]) => [code, severity])),
  };
}

/** Waits until the API's assessment passes `check`, and the metrics and the CLI agree with it. */
function expectEverywhere(socket: string, check: (health: HealthView) => void): Promise<void> {
  const client = new AdminClient(socket, systemClock, { timeoutMs: 20_000 });
  return vi.waitFor(async () => {
    const health = await client.request('health');
    check(health);
    expect(summarizeMetrics(await client.metrics())).toEqual(summarize(health));
    const { status, stdout } = await cli(['health'], { socket });
    const lines = health.findings.map(
      ({ severity, code, message }) => `${severity.toUpperCase()} [${code}] ${message}`,
    );
    expect(stdout.match(/^[A-Z]+ \[.*/gm) ?? []).toEqual(lines);
    expect([status, stdout.startsWith('Healthy')]).toEqual(health.status === 'ok' ? [0, true] : [1, false]);
  }, PATIENCE);
}

const caused = new Set<string>();

function testFaults(faults: readonly Fault[], clusterOf: () => Cluster | Promise<Cluster>): void {
  for (const { name, findings, affects, via = 'n1', cause } of faults) {
    const codes = Object.keys(findings);
    for (const code of codes) caused.add(code);
    it(`${name}: ${codes.join(', ')}`, async () => {
      const cluster = await clusterOf();
      const socket = join(cluster.directory, via, 'admin.sock');
      const repair = await cause(cluster);
      try {
        await expectEverywhere(socket, (health) => {
          expect(summarize(health).findings, JSON.stringify(health)).toMatchObject(findings);
          const { affected } = health.findings.find(({ code }) => code === codes[0])!;
          if (affects !== undefined) expect(affected.map((each) => each.name)).toContain(affects);
        });
      } finally {
        await repair();
      }
      await expectEverywhere(socket, (health) => expect(health).toMatchObject({ status: 'ok', findings: [] }));
    });
  }
}

requireTools(['root', 'fsfreeze', 'chattr', 'ip', 'iptables', 'nsenter', ...DISK_TOOLS])('health findings', () => {
  describe('of members', () => testFaults(MEMBER_FAULTS, shareCluster({ store: 'file', prepare: ownDisk('.') })));

  describe('of a node', () => testFaults([...STORE_FAULTS, ...NODE_FAULTS], shareCluster(SINGLE)));

  describe('of I/O', () => {
    const cluster = shareCluster({ store: 'file', prepare: prepareIoFaults });
    beforeAll(() => moveToNamespace(cluster()));
    testFaults(IO_FAULTS, cluster);
  });

  describe('of data', () => {
    const cluster = shareCluster(SINGLE);
    let service: FileService;
    beforeAll(async () => {
      service = await serveObjects(cluster(), 'box');
    });
    testFaults([...objectFaults(() => service), ...WORKER_FAULTS, SECOND_NODE, LONELY_JOIN], cluster);
  });

  describe('of a standby', () => testFaults(STANDBY_FAULTS, () => startCluster(SINGLE)));

  describe('of a key', () => testFaults(KEY_FAULTS, shareCluster({ ...SINGLE, isEncrypted: true })));

  describe('of a disk', () => {
    let disk: OvercommittedDisk;
    const cluster = shareCluster({
      ...SINGLE,
      prepare(directory, atEnd) {
        disk = new OvercommittedDisk(join(directory, '../backing'), join(directory, 'store'));
        atEnd(() => disk.unmount());
      },
    });
    testFaults([failedWriteBack(() => disk)], cluster);
  });

  describe('of the previous version', () => {
    const start = async (nodes: number) => startCluster({ ...SINGLE, nodes, launcher: await previousLauncher() });
    testFaults([PARTIAL_UPGRADE], () => start(3));
    testFaults([UNFINISHED_UPGRADE], () => start(1));
    testFaults([OLDER_MEMBER], () => unpackCluster('0.2.0', 'stopped'));
  });
});

requireTools(['root', 'faketime', 'chattr', ...DISK_TOOLS])('health findings of gateways', () => {
  const cluster = shareCluster({ store: 'file', prepare: ownDisk('.') });
  let service: FileService;
  beforeAll(async () => {
    service = await serveObjects(cluster(), 'box');
  });
  testFaults(
    gatewayFaults(() => service),
    cluster,
  );
});

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('health findings on Ceph', () =>
  testFaults([MISSING_MANAGER, LOST_BASE_BLOCK, MISSING_CACHE_DISK, MISSING_CLASS, KILLED_OSD], () =>
    startCluster({ store: 'rados', nodes: 1 }),
  ),
);

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('health findings of storage classes', () =>
  testFaults(CLASS_FAULTS, shareCluster({ store: 'rados', nodes: 1 })),
);

requireTools(['root', 'minio', ...DISK_TOOLS])('health findings with S3', () =>
  testFaults([VERSIONED_BUCKET, UNREACHABLE_TARGET], () => startCluster(SINGLE)),
);

it('the table has a fault for every code', () => expect([...caused].sort()).toEqual(Object.keys(HEALTH_CODES).sort()));
