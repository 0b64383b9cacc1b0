/** 50 volumes are created, attached, detached and deleted at once. In each phase, cinder-volume and a node are killed. */
import { expect, it } from 'vitest';
import type { OpenStackCloud } from './cloud.ts';

const SERVERS = 10;
/** Each phase, with the number of nodes that have each volume open afterwards. */
const PHASES = { create: 0, attach: 1, detach: 0, delete: null } as const;

type Phase = keyof typeof PHASES;

export interface PhaseReport {
  readonly pendingAtKill?: number;
  readonly repeated: number;
}

export const describePhase = (phase: Phase, { pendingAtKill, repeated }: PhaseReport) =>
  `${phase}: ${pendingAtKill} were pending at the kill, and ${repeated} were repeated`;

/** The command runs on the controller while the requests are in flight. */
export async function runPhase(cloud: OpenStackCloud, phase: Phase, command = ''): Promise<PhaseReport> {
  return JSON.parse(await cloud.run(`python3 /mnt/cloud/churn.py ${phase} '${command}'`));
}

export async function listVolumeNames(cloud: OpenStackCloud): Promise<string[]> {
  return (await cloud.get<{ name: string }[]>('volumes?fields=name')).map(({ name }) => name);
}

/** Starts servers for the volumes, and checks the volumes and their opens after `run` has performed each phase. */
export async function churn(cloud: OpenStackCloud, run: (phase: Phase) => Promise<void>): Promise<void> {
  const before = await listVolumeNames(cloud);
  await cloud.run(`openstack server create --flavor small --image idle --no-network \\
    --min ${SERVERS} --max ${SERVERS} --wait churn`);
  await cloud.waitUntil(
    'all servers run',
    `[ "$(openstack server list --name ^churn --status ACTIVE -f value | wc -l)" = ${SERVERS} ]`,
  );
  for (const [phase, opens] of Object.entries(PHASES)) {
    await run(phase as Phase);
    const names = (await listVolumeNames(cloud)).filter((name) => !before.includes(name));
    expect(names, phase).toHaveLength(opens === null ? 0 : 50);
    for (const name of names) {
      const { hold, attached } = await cloud.get<{ hold: { nodes: string[] }; attached: { node: string }[] }>(
        `volumes/${name}`,
      );
      expect(hold.nodes, `${name} after ${phase}`).toHaveLength(opens!);
      expect(attached.map(({ node }) => node)).toEqual(hold.nodes);
    }
  }
  await cloud.run('openstack server delete --wait $(openstack server list --name ^churn -f value -c ID)');
}

export function testChurn(getCloud: () => OpenStackCloud): void {
  it('leaves no volume and no open', async ({ annotate }) => {
    const cloud = getCloud();
    const nodes = { create: 1, attach: 2, detach: 3, delete: 1 };
    await churn(cloud, async (phase) => {
      const kill = 'systemctl kill --signal=KILL';
      const node = nodes[phase];
      const report = await runPhase(
        cloud,
        phase,
        `${kill} cinder-volume; ssh host${node} ${kill} archipelago@n${node}`,
      );
      await annotate(describePhase(phase, report));
      expect(report.pendingAtKill).toBeGreaterThan(0);
      await cloud.waitForVoters();
    });
  });
}
