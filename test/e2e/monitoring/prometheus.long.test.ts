/** A real Prometheus scrapes a real cluster, and evaluates the alerting rules on health and silence. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { createToken, openAdminPorts } from '../support/admin-ports.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { configOf, ownDisk, PATIENCE } from '../support/health/fault.ts';
import { runBeside } from '../support/processes.ts';

const FIRING =
  'ALERTS{alertstate="firing",alertname=~"Archipelago(Health.*|(Cluster|Node)Silent|Targets.*|NoMetrics)"}';

/** The rules lose their delays, which the tests with `promtool` cover. The job's name does not identify the product. */
function startPrometheus(cluster: Cluster) {
  const path = (name: string) => join(cluster.directory, '..', name);
  const ports = cluster.names.map((node) => loadConfig(configOf(cluster, node)).http.listen!);
  const setTargets = (targets: readonly string[]) => writeFileSync(path('targets.json'), JSON.stringify([{ targets }]));
  setTargets(ports.map(({ host, port }) => `${host}:${port}`));
  writeFileSync(path('alerts.yml'), readFileSync('docs/alerts.yml', 'utf8').replace(/^ +for: .*\n/gm, ''));
  const job = {
    job_name: 'storage',
    authorization: { credentials_file: path('token') },
    file_sd_configs: [{ files: [path('targets.json')] }],
  };
  const global = { scrape_interval: '5s', evaluation_interval: '2s' };
  writeFileSync(
    path('config.json'),
    JSON.stringify({ global, rule_files: [path('alerts.yml')], scrape_configs: [job] }),
  );
  const address = `${ports[0]!.host}:19980`;
  void runBeside('prometheus', [
    `--config.file=${path('config.json')}`,
    `--storage.tsdb.path=${path('series')}`,
    `--web.listen-address=${address}`,
  ]);
  return {
    setTargets,
    setToken: (token: string) => writeFileSync(path('token'), token),
    async alerts(): Promise<string[]> {
      const response = await fetch(`http://${address}/api/v1/query?query=${encodeURIComponent(FIRING)}`);
      const { data } = (await response.json()) as {
        data: { result: { metric: { alertname: string; code?: string } }[] };
      };
      return data.result.map(({ metric: { alertname, code = '' } }) => `${alertname} ${code}`.trim()).sort();
    },
  };
}

requireTools(['root', 'mke2fs', 'prometheus'])('Prometheus', () => {
  it('alerts once for each unmuted finding, and on a revoked token, a dead cluster and lost targets', async () => {
    const cluster = await startCluster({ store: 'file', prepare: ownDisk('store') });
    await openAdminPorts(cluster);
    const { alerts, setToken, setTargets } = startPrometheus(cluster);
    const expectAlerts = (...names: string[]) =>
      expect.poll(alerts, PATIENCE).toEqual(names.map((name) => `Archipelago${name}`));
    await expectAlerts('NoMetrics');
    setToken(await createToken(cluster, 'first', 'reader'));
    await expectAlerts();

    await cluster.json('token', 'rm', 'first');
    await expectAlerts('ClusterSilent');
    setToken(await createToken(cluster, 'second', 'reader'));
    await expectAlerts();

    await cluster.kill('n3');
    await expectAlerts('HealthWarning node-down', 'NodeSilent');
    await cluster.json('health', 'mute', 'node-down', '--for', '1h');
    await expectAlerts('NodeSilent');
    await cluster.json('health', 'unmute', 'node-down');
    await expectAlerts('HealthWarning node-down', 'NodeSilent');

    await cluster.kill('n2');
    await expect.poll(alerts, PATIENCE).toContain('ArchipelagoHealthCritical no-quorum');
    await cluster.kill('n1');
    await expectAlerts('ClusterSilent');
    setTargets([]);
    await expectAlerts('TargetsMissing');
  });
});
