/** `health`, `status` and `node ls`, run in this process against the admin server. */
import { Command } from 'commander';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { assessed, clusterOf } from '../../../../chaos/fixtures/health-facts.ts';
import type { AssessedCluster, NodeView } from '../../../../src/api/cluster.ts';
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/daemon/clock.ts';
import { addHealthCommands } from '../../../../src/gateway/cli/health/health.ts';
import { addNodeList, addStatusCommand } from '../../../../src/gateway/cli/health/status.ts';
import { type Served, serve } from '../../admin/serve.ts';

const DOWN = { up: false };
const ONE_DOWN = clusterOf([{}, {}, DOWN]);

let node: Served;
beforeAll(async () => {
  node = await serve();
});
afterAll(() => node.stop());

async function run(line: string, cluster: AssessedCluster, socket = node.socketPath) {
  node.admin.cluster = cluster;
  const [program, session] = [new Command(), { clock: systemClock, exitStatus: 0 }];
  for (const add of [addHealthCommands, addStatusCommand, addNodeList]) add(program, session);
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await program.parseAsync([...line.split(' '), '--socket', socket], { from: 'user' });
    return { status: session.exitStatus, text: String(write.mock.lastCall?.[0]) };
  } finally {
    write.mockRestore();
  }
}

it.each<[string, Partial<NodeView>[]]>([
  ['3 nodes are up. The cluster tolerates the failure of 1 of its 3 voters.', [{}, {}, {}]],
  ['1 node is up. It is the only voter, so the cluster stops if it fails.', [{}]],
  ['2 nodes are up. The cluster stops if a voter fails.', [{}, {}]],
  [
    '1 of 2 nodes are up. The cluster stops if its only voter fails.',
    [{}, { ...DOWN, role: 'learner', mayVote: false, drained: 'maintenance' }],
  ],
])('Healthy: %s', async (verdict, nodes) => {
  const { status, text } = await run('health', assessed(clusterOf(nodes)));
  expect([status, text.split('\n')[0]]).toEqual([0, `Healthy: ${verdict}`]);
});

it('both commands begin with the findings, and only `health` exits with 1', async () => {
  const view = assessed(ONE_DOWN);
  const [health, status] = [await run('health', view), await run('status', view)];
  expect(health.text).toMatch(/^WARNING \[node-down\] Node n3 .*\n {2}Remedy: /);
  expect([health.status, status.status, status.text.startsWith(health.text)]).toEqual([1, 0, true]);
  expect(JSON.parse((await run('health --json', view)).text)).toEqual(view.health);
  expect(JSON.parse((await run('status --json', view)).text)).toEqual(view);
});

it('a mute changes the exit status, but does not make the cluster healthy', async () => {
  expect(await run('health', assessed(ONE_DOWN, {}, ['node-down']))).toEqual({
    status: 0,
    text: expect.stringMatching(/^No problems apart from 1 muted finding\.\nMUTED \[node-down\] until 2026-02-01/),
  });
});

it('a dead cluster is critical, but a refusal stays an error', async () => {
  const { status, text } = await run('health --json', assessed(ONE_DOWN), `${node.socketPath}.missing`);
  expect([status, JSON.parse(text)]).toMatchObject([
    1,
    { status: 'critical', findings: [{ code: 'cluster-unreachable' }] },
  ]);
  node.admin.failure = new ArchipelagoError('forbidden', 'refused');
  await expect(run('health', assessed(ONE_DOWN))).rejects.toMatchObject({ code: 'forbidden' });
  node.admin.failure = undefined;
});

it('counts volumes without their snapshots', async () => {
  const { text } = await run('status', assessed({ ...clusterOf(), volumes: 34, snapshots: 18 }));
  expect(text).toContain('volumes: 16 (and 18 snapshots)\n');
});

it('lists the nodes', async () => {
  const view = clusterOf([
    { host: 'alpha', address: '10.0.0.1:7001' },
    { drained: 'until-restart', lease: false },
    { ...DOWN, drained: 'maintenance', version: '' },
  ]);
  expect((await run('ls', assessed(view))).text).toMatchInlineSnapshot(`
    "NODE  HOST   ADDRESS        ROLE    STATE                VOLUMES  GATEWAY  VERSION
    n1    alpha  10.0.0.1:7001  leader  up                         0  serving  0.5.0
    n2    -      -              voter   up,no-lease,drained        0  serving  0.5.0
    n3    -      -              voter   down,maintenance           0  -        -
    "
  `);
});
