/** 50 volumes are created, attached, detached and deleted at once. In each phase, cinder-volume and a node are killed. */
import { expect, it } from 'vitest';
import type { OpenStackCloud } from './cloud.ts';

const SERVERS = 10;

export function testChurn(getCloud: () => OpenStackCloud): void {
  it('leaves no volume and no open', async ({ annotate }) => {
    const cloud = getCloud();
    const listNames = async () => (await cloud.get<{ name: string }[]>('volumes?fields=name')).map(({ name }) => name);
    const before = await listNames();
    const listNew = async () => (await listNames()).filter((name) => !before.includes(name));
    const runPhase = async (phase: string, node: number) => {
      const report = JSON.parse(await cloud.run(`python3 /mnt/cloud/churn.py ${phase} ${node}`));
      await annotate(
        `${phase}: ${report.pendingAtKill} were pending at the kill, and ${report.repeated} were repeated`,
      );
      expect(report.pendingAtKill).toBeGreaterThan(0);
      await cloud.waitForVoters();
    };
    const expectVolumes = async (count: number) => {
      const names = await listNew();
      expect(names).toHaveLength(50);
      for (const name of names) {
        const { hold, attached } = await cloud.get<{ hold: { nodes: string[] }; attached: { node: string }[] }>(
          `volumes/${name}`,
        );
        expect(hold.nodes, name).toHaveLength(count);
        expect(attached.map(({ node }) => node)).toEqual(hold.nodes);
      }
    };

    await cloud.run(`openstack server create --flavor small --image idle --no-network \\
      --min ${SERVERS} --max ${SERVERS} --wait churn`);
    await cloud.waitUntil(
      'all servers run',
      `[ "$(openstack server list --name ^churn --status ACTIVE -f value | wc -l)" = ${SERVERS} ]`,
    );
    await runPhase('create', 1);
    await expectVolumes(0);
    await runPhase('attach', 2);
    await expectVolumes(1);
    await runPhase('detach', 3);
    await expectVolumes(0);
    await runPhase('delete', 1);
    expect(await listNew()).toEqual([]);
    await cloud.run('openstack server delete --wait $(openstack server list --name ^churn -f value -c ID)');
  });
}
