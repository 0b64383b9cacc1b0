/** Does what docs/operating.md says, in its own words: each block of commands runs on the host that its first line names. One cluster lives through all of it. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClusterStatus } from '../../chaos/process/cluster.ts';
import { Ending } from '../../chaos/process/ending.ts';
import { filesBelow } from '../../chaos/process/store-files.ts';
import { requireTools } from '../support/tools.ts';
import type { Host } from './support/host.ts';
import { HOST_TOOLS, Hosts } from './support/hosts.ts';
import { run } from './support/processes.ts';
import { eventually } from './support/wait.ts';

const SECTIONS = new Map(
  readFileSync('docs/operating.md', 'utf8')
    .split(/^## /m)
    .slice(1)
    .map((text) => [text.slice(0, text.indexOf('\n')), text]),
);

interface Block {
  /** A host, or all. */
  readonly hosts: readonly number[];
  readonly script: string;
}

const HOSTS = 5;

/** The commands of a section, in order. */
function blocksOf(text: string): Block[] {
  return Array.from(text.matchAll(/^( *)```sh\n([\s\S]*?)^\1```$/gm), ([, indent = '', script = '']) => {
    const lines = script.split('\n').map((line) => line.slice(indent.length));
    const [, host] = /^# on (?:10\.0\.0\.(\d)|every host)$/.exec(lines[0]!)!;
    return { hosts: host === undefined ? Array.from({ length: HOSTS }, (_, place) => place + 1) : [Number(host)], script: lines.join('\n') };
  });
}

requireTools([...HOST_TOOLS, 'promtool'])('the guide', () => {
  const ending = new Ending();
  const hosts: Host[] = [];
  const done = new Set<string>();
  let store = '';

  beforeAll(async () => {
    const network = await Hosts.create(ending.add);
    store = network.directory('store');
    const promtool = (await run('which', ['promtool'])).trim();
    const nspawn = [
      `--bind=${store}:/mnt/archipelago`,
      `--bind=${network.directory('backup')}:/mnt/backup`,
      `--bind-ro=${promtool}:/usr/local/bin/promtool`,
    ];
    while (hosts.length < HOSTS) hosts.push(await network.add({ npm: true, directory: '/srv', nspawn }));
  }, 600_000);
  afterAll(() => ending.run());

  const on = (host: number, script: string) => hosts[host - 1]!.run(script);
  const untilUp = (host: number, ...names: readonly string[]) =>
    eventually(`${names.join(', ')} are the cluster, and up`, async () => {
      const { stdout } = await hosts[host - 1]!.try(`curl --silent --unix-socket archipelago-data/*/admin.sock http://node/v1/cluster`);
      const nodes = stdout === '' ? [] : (JSON.parse(stdout) as ClusterStatus).nodes;
      return nodes.length === names.length && names.every((name) => nodes.some((node) => node.name === name && node.lease && node.role === 'voter'));
    });

  /** Does all of a section; the commands in `fails` have to fail. */
  async function follow(title: string, { fails = [] }: { fails?: readonly string[] } = {}): Promise<void> {
    done.add(title);
    for (const { hosts: where, script } of blocksOf(SECTIONS.get(title)!)) {
      const lines = script.split('\n').map((line) => (fails.includes(line) ? `if ${line}; then exit 99; fi` : line));
      for (const host of where) await on(host, lines.join('\n'));
    }
  }
  const cut = (host: number) => hosts[host - 1]!.cutPower();

  it('makes a cluster of three hosts', async () => {
    await follow('Three hosts');
    await untilUp(1, 'n1', 'n2', 'n3');
  });

  it('takes a fourth node in, and out again', async () => {
    await follow('Joining');
    await untilUp(1, 'n1', 'n2', 'n3');
  });

  it('upgrades it', async () => {
    await follow('Upgrading');
    await untilUp(1, 'n1', 'n2', 'n3');
  });

  it('lets Prometheus see it', async () => {
    await follow('Watching');
    await untilUp(2, 'n1', 'n2', 'n3');
    const scrape =
      'curl --silent --fail --header "authorization: Bearer $(ssh 10.0.0.1 "cat /srv/archipelago-data/token")" http://10.0.0.1:7003/metrics';
    expect(await on(2, scrape)).toContain('archipelago_cluster_voters_up 3');
    const [, config = ''] = /^```yaml\n([\s\S]*?)^```$/m.exec(SECTIONS.get('Watching')!)!;
    const here = config.replace('/etc/prometheus/archipelago-token', 'token');
    await on(1, `cat > prometheus.yml <<'YAML'\n${here}YAML\ntouch token && promtool check config prometheus.yml`);
  });

  it('makes room in the store', async () => {
    await on(1, 'archipelago volume create old-disk --size 64M');
    await follow('Full store');
    expect(await on(1, 'archipelago volume ls')).not.toContain('old-disk');
  });

  it('puts a snapshot in the place of a damaged volume', async () => {
    const io = (volume: string, command: string) => on(1, `qemu-io -f raw -c '${command}' -c flush "$(archipelago volume uri ${volume})"`);
    await on(1, 'archipelago volume create disk --size 64M');
    await io('disk', 'write -P 1 0 4M');
    await on(1, 'archipelago volume snapshot disk monday');
    const blocks = join(store, 'blocks');
    const files = () => filesBelow(blocks);
    const before = new Set(files());
    await io('disk', 'write -P 2 8M 4M');
    for (const file of files()) if (!before.has(file)) rmSync(file);
    await follow('Damaged map', { fails: ['archipelago volume check disk'] });
    expect(await io('disk-of-monday', 'read -P 1 0 4M')).not.toMatch(/failed/);
  });

  it('replaces a dead node', async () => {
    await cut(3);
    await eventually('the status says what is wrong', async () =>
      /^n3 IS DOWN, AND THE NEXT FAILURE[\s\S]*archipelago cluster remove n3/.test(await on(1, 'archipelago cluster status')),
    );
    await follow('Replacing a dead node');
    await untilUp(1, 'n1', 'n2', 'n5');
  });

  it('goes on with the node that is left', async () => {
    await cut(2);
    await cut(5);
    await eventually('the status says what is wrong', async () =>
      /^NO QUORUM: 1 of 3 voters are up[\s\S]*archipelago node recover/.test(await on(1, 'archipelago cluster status')),
    );
    await follow('Lost majority', { fails: ['archipelago node recover --config archipelago-data/n1/node.toml'] });
    await untilUp(1, 'n1');
  });

  it('begins anew with the store, when no node is left', async () => {
    await follow('Backup');
    await cut(1);
    await follow('Lost cluster');
    await untilUp(4, 'n6');
    expect(await on(4, 'qemu-io -r -f raw -c "read -P 1 0 4M" "$(archipelago volume uri disk-of-monday)"')).not.toMatch(/failed/);
  });

  it('has no commands but those', () => {
    expect(
      [...SECTIONS]
        .filter(([, text]) => blocksOf(text).length > 0)
        .map(([title]) => title)
        .sort(),
    ).toEqual([...done].sort());
  });
});
