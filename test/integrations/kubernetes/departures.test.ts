import { expect, it } from 'vitest';
import { ArchipelagoError, nodeNameProblem } from '../../../src/base/index.ts';
import { refuseAttached } from '../../../src/integrations/csi/attachments.ts';
import { removeDeparted } from '../../../src/integrations/kubernetes/departures.ts';
import { newMemberName, stemOfHost, stemOfMember } from '../../../src/integrations/kubernetes/member-names.ts';
import { memoryLog } from '../../support/memory-log.ts';
import { FakeKubernetes } from './fake-api.ts';

const OWN = 'own-k8s-00000000';
const up = (name: string) => ({ name, role: 'learner', up: true, lease: true });
const down = (name: string, more = {}) => ({ name, role: 'learner', up: false, lease: false, ...more });

async function start(nodes: object[], hosts: string[], quorum = true) {
  const fake = await FakeKubernetes.start();
  for (const host of hosts) fake.addNode(host, '127.0.0.1');
  const removed: string[] = [];
  const api = async (operation: string, input: { node: string }) => {
    if (operation !== 'removeNode') return { name: OWN, quorum, nodes: [up(OWN), ...nodes] };
    if (input.node.startsWith('busy')) throw new ArchipelagoError('in-use', 'it is back');
    return removed.push(input.node);
  };
  const check = () => removeDeparted({ api: api as never, kubernetes: fake.api, log: memoryLog().log });
  return { fake, removed, check };
}

it('removes only the managed learners without a lease whose Node is gone, or has another member', async () => {
  const { removed, check } = await start(
    [
      down('busy-k8s-00000001'),
      down('deleted-k8s-00000001'),
      down('reused-k8s-00000001'),
      up('reused-k8s-00000002'),
      down('unreachable-k8s-00000001'),
      down('restarting-k8s-00000001'),
      down('restarting-k8s-00000002'),
      up('running-k8s-00000001'),
      down('leased-k8s-00000001', { lease: true }),
      down('connected-k8s-00000001', { up: true }),
      down('voter-k8s-00000001', { role: 'voter' }),
      down('hypervisor-20270104'),
    ],
    ['own', 'a', 'b', 'reused', 'restarting', 'unreachable'],
  );
  await check();
  expect(removed).toEqual(['deleted-k8s-00000001', 'reused-k8s-00000001']);
});

it('removes nothing without a quorum, or without a credible list of Nodes', async () => {
  const members = [down('deleted-k8s-00000001')];
  const [split, empty, failing] = [
    await start(members, ['own'], false),
    await start(members, []),
    await start(members, ['own']),
  ];
  await split.check();
  await expect(empty.check()).rejects.toThrow("does not list this controller's own Node");
  for (const status of [403, 404, 500]) {
    failing.fake.failure = status;
    await expect(failing.check()).rejects.toThrow(`refused: planned ${status}`);
  }
  expect([split, empty, failing].flatMap(({ removed }) => removed)).toEqual([]);
});

it('names members so that each leads back to its host, however long that name is', () => {
  const long = 'gke-production-default-pool-0123456789.europe-west4-a.c.';
  const hosts = ['a', 'a-k8s-00000000', 'x'.repeat(49), 'x'.repeat(50), `${long}one`, `${long}two`, 'y'.repeat(253)];
  expect(new Set(hosts.map(stemOfHost)).size).toBe(hosts.length);
  for (const host of hosts) {
    const name = newMemberName(host);
    expect([nodeNameProblem(name), stemOfMember(name)]).toEqual([null, stemOfHost(host)]);
    expect(newMemberName(host)).not.toBe(name);
  }
});

it('refuses an uninstallation while this driver has attachments, or while that is unknown', async () => {
  const fake = await FakeKubernetes.start();
  const attach = (attacher: string) =>
    fake.attachments.push({ spec: { attacher, nodeName: 'a', source: { persistentVolumeName: 'pvc-1' } } });
  for (const other of ['rbd.csi.ceph.com', 'nfs.csi.k8s.io']) attach(other);
  await refuseAttached(fake.api);
  attach('csi.archipelago');
  await expect(refuseAttached(fake.api)).rejects.toThrow('Kubernetes has 1 attached volume: pvc-1 on a');
  fake.failure = 503;
  await expect(refuseAttached(fake.api)).rejects.toThrow('planned 503');
});
