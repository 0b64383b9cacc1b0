/**
 * Runs every command of the operator's pages (listed in support/guide.ts) on clean hosts under real systemd. One
 * cluster on real Ceph goes through all sections that apply to it.
 */
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import type { ClusterStatus } from '../../../chaos/process/cluster.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { buildPackage, NEXT_VERSION, PACKAGE_TOOLS } from '../support/debian-package.ts';
import { readSections, SECTIONS, type Step, stepsOf, typeStep } from '../support/guide.ts';
import type { Host } from '../support/host.ts';
import { HostWorkload, type Written } from '../support/host-workload.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const SETUP_MS = 15 * 60_000;

const followed = new Set<string>();

interface Following {
  /** Commands that must fail. */
  readonly fails?: readonly string[];
  /** Commands whose exit status does not matter. */
  readonly mayFail?: readonly string[];
  readonly afterEach?: (step: Step) => Promise<unknown>;
}

/** Resolves to what the section's commands printed. */
async function follow(
  hosts: readonly Host[],
  title: string,
  { fails = [], mayFail = [], afterEach }: Following = {},
): Promise<string> {
  followed.add(title);
  const output: string[] = [];
  for (const step of stepsOf(title)) {
    let { command } = step;
    if (fails.includes(command)) command = `if ${command}; then exit 99; fi`;
    else if (mayFail.includes(command)) command += ' || true';
    output.push(await typeStep(hosts, { ...step, command }));
    await afterEach?.(step);
  }
  return output.join('\n');
}

/** Replaces the package in the host's working directory. */
async function download(host: Host, deb: string): Promise<void> {
  const directory = await host.run('rm -f archipelago_*.deb; pwd');
  copyFileSync(deb, host.path(join(directory, basename(deb))));
}

function untilVoters(host: Host, ...names: readonly string[]): Promise<unknown> {
  return eventually(`${names.join(', ')} are the cluster, and up`, async () => {
    const { stdout } = await host.try(
      'curl --silent --unix-socket /srv/archipelago-data/*/admin.sock http://node/v1/cluster',
    );
    const nodes = stdout === '' ? [] : (JSON.parse(stdout) as ClusterStatus).nodes;
    return (
      nodes.length === names.length &&
      names.every((name) => nodes.some((node) => node.name === name && node.lease && node.role === 'voter'))
    );
  });
}

function total(written: readonly Written[]): string {
  const sum = (key: keyof Written) => written.reduce((count, each) => count + each[key], 0);
  return `${sum('files')} closed files and ${sum('sectors')} guest writes verified`;
}

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS, ...CEPH_TOOLS, 'promtool'])('the operating guide', () => {
  const packages = mkdtempSync(join(tmpdir(), 'packages-'));
  let deb = '';

  beforeAll(async () => {
    deb = await buildPackage(packages);
  }, SETUP_MS);
  afterAll(() => rmSync(packages, { recursive: true }));

  describe('on Ceph', { timeout: SETUP_MS }, () => {
    const ending = new Ending();
    const hosts: Host[] = [];
    /** The volume that each of the first three hosts mounts. */
    const MOUNTED = ['web', 'web2', 'web3'];
    let network: Hosts;

    const on = (host: number, script: string) => hosts[host - 1]!.run(script);
    const untilUp = (host: number, ...names: readonly string[]) => untilVoters(hosts[host - 1]!, ...names);
    const cut = (host: number) => hosts[host - 1]!.cutPower();
    const startWorkload = (place: number, name: string) =>
      HostWorkload.start(hosts[place]!, MOUNTED[place]!, `${name}${place + 1}`);

    async function addHost(): Promise<void> {
      const promtool = (await run('which', ['promtool'])).trim();
      const host = await network.add({
        nspawn: [`--bind=${network.directory('backup')}:/mnt/backup`, `--bind-ro=${promtool}:/usr/local/bin/promtool`],
      });
      await download(host, deb);
      hosts.push(host);
    }

    beforeAll(async () => {
      network = await Hosts.create(ending.add);
      const ceph = await network.startCeph();
      while (hosts.length < 3) await addHost();
      // The first host administers a Ceph cluster that has nothing of Archipelago.
      const monitors = /^mon host = .*$/m.exec(readFileSync(join(ceph, 'ceph.conf'), 'utf8'))![0];
      writeFileSync(hosts[0]!.path('/etc/ceph/ceph.conf'), `[global]\n${monitors}\n`);
      writeFileSync(hosts[0]!.path('/etc/ceph/ceph.client.admin.keyring'), readFileSync(join(ceph, 'keyring')), {
        mode: 0o600,
      });
      await on(
        1,
        'for pool in maps blocks; do ceph osd pool rm $pool $pool --yes-i-really-really-mean-it; done; ' +
          'ceph auth rm client.archipelago',
      );
    }, SETUP_MS);
    afterAll(() => ending.run(), SETUP_MS);

    it('gets from three hosts without a compiler to a first disk in at most 14 commands', async ({ annotate }) => {
      const steps = stepsOf('Three hosts on Ceph');
      expect(steps.length).toBeLessThanOrEqual(14);
      expect(
        steps.filter(({ command }) => /;|&&|\|\||\$\(|`/.test(command)),
        'steps that hide a second command',
      ).toEqual([]);
      await follow(hosts, 'Three hosts on Ceph');
      await on(3, `qemu-io -f raw -c 'write -P 7 9G 4k' -c flush "$(archipelago volume uri web)"`);
      // The next section formats the volume, which must be empty for that.
      await on(
        2,
        `qemu-io -f raw -c 'read -P 7 9G 4k' -c 'write -z -u 9G 4M' -c flush "$(archipelago volume uri web)"`,
      );
      await untilUp(1, 'n1', 'n2', 'n3');
      for (const host of hosts) {
        expect(await host.run('command -v cc gcc g++ clang make node npm || true')).toBe('');
        expect(await host.run('stat --format "%a %U %G" /etc/ceph/ceph.client.archipelago.keyring')).toBe(
          '640 root archipelago',
        );
      }
      await annotate(`${steps.length} commands`);
    });

    it("raises the OSDs' message limit", async () => {
      for (const step of stepsOf('Ceph', readSections('docs/guides/stores.md'))) await typeStep(hosts, step);
      expect(await on(1, 'ceph config get osd osd_client_message_cap')).toBe('4096');
    });

    it('passes `doctor`, mounts a volume and opens one with QEMU', async () => {
      // On a loaded machine the log disk is slow, and `doctor` correctly reports it.
      for (const host of hosts) {
        const { status, stdout } = await host.try('archipelago doctor --json');
        const problems = (JSON.parse(stdout) as { findings: { check: string; severity: string }[] }).findings.filter(
          ({ severity }) => severity !== 'note',
        );
        expect(problems.filter(({ check }) => check !== 'log-disk')).toEqual([]);
        expect(status).toBe(problems.length === 0 ? 0 : 1);
      }
      expect(await follow(hosts, 'Using a volume', { mayFail: ['archipelago doctor'] })).toContain(
        'virtual size: 10 GiB',
      );
      expect(await on(1, 'findmnt --noheadings --output FSTYPE /srv/web')).toBe('ext4');
      for (const host of [2, 3])
        await on(
          host,
          `archipelago volume create web${host} --size 1G; systemctl enable --now archipelago-map@web${host}`,
        );
    });

    it('upgrades the package on each host under writes, without an I/O error', async ({ annotate }) => {
      deb = await buildPackage(packages, NEXT_VERSION);
      const workloads = await Promise.all(hosts.map((_, place) => startWorkload(place, 'upgrade')));
      const progress = () => Promise.all(workloads.map((workload) => workload.progress()));
      for (const host of hosts) await download(host, deb);
      await progress();
      expect(await follow(hosts, 'Rolling upgrade', { afterEach: progress })).not.toContain('archipelago: warning');
      const { nodes } = JSON.parse(await on(1, 'archipelago cluster status --json')) as {
        nodes: { version: string }[];
      };
      expect(nodes.map(({ version }) => version)).toEqual([NEXT_VERSION, NEXT_VERSION, NEXT_VERSION]);
      await Promise.all(workloads.map((workload) => workload.stop()));
      await annotate(total(await Promise.all(workloads.map((workload) => workload.verify()))));
    });

    it('reboots each host under writes, drained or not, and loses no closed file', async ({ annotate }) => {
      const workloads = await Promise.all(hosts.map((_, place) => startWorkload(place, 'before-reboot')));
      const progress = () => Promise.all(workloads.map((workload) => workload.progress()));
      const written: Written[] = [];
      for (const [place, host] of hosts.entries()) {
        await progress();
        await (place === 0 ? follow(hosts, 'Rebooting a host') : host.reboot());
        await untilUp(place + 1, 'n1', 'n2', 'n3');
        await eventually(
          'the boot has mounted the volume',
          async () => (await host.state(`archipelago-map@${MOUNTED[place]}`)) === 'active',
        );
        written.push(await workloads[place]!.verify());
        workloads[place] = await startWorkload(place, 'after-reboot');
      }
      await progress();
      await Promise.all(workloads.map((workload) => workload.stop()));
      written.push(...(await Promise.all(workloads.map((workload) => workload.verify()))));
      await annotate(total(written));
      for (const [place, host] of hosts.entries())
        await host.run(`systemctl disable --now archipelago-map@${MOUNTED[place]}`);
    });

    it('serves objects and the files page over TLS, and clones an object on each host', async () => {
      const [credentials] = /export ST_AUTH=.*/.exec(await follow(hosts, 'Enabling the object gateway'))!;
      await eventually(
        'the gateway listens',
        async () => (await on(2, 'ss --no-header --listening --tcp sport = 8443')) !== '',
      );
      const client = `${credentials}
        scp 10.0.0.2:cert.pem .
        curl() { command curl --silent --show-error --fail --cacert cert.pem "$@"; }
        read -r token url < <(curl -H "X-Auth-User: $ST_USER" -H "X-Auth-Key: $ST_KEY" -o /dev/null -w '%header{x-auth-token} %header{x-storage-url}\\n' "$ST_AUTH")
        curl -H "X-Auth-Token: $token" -X PUT "$url/photos"
        curl -H "X-Auth-Token: $token" -T /etc/hostname "$url/photos/name"
        curl -H "X-Auth-Token: $token" "$url/photos/name"`;
      expect(await on(3, client)).toBe('host3');
      expect(await on(3, 'curl --silent --fail --cacert cert.pem https://10.0.0.2:8444')).toContain('<html');
      for (const host of hosts)
        await host.run(
          'archipelago volume clone object:/demo/photos/name copy; archipelago volume rm copy --permanent',
        );
    });

    it('joins a fourth node, and removes it', async () => {
      await addHost();
      await follow(hosts, 'Adding and removing nodes');
      await untilUp(1, 'n1', 'n2', 'n3');
    });

    it('lets Prometheus scrape a node', async () => {
      await follow(hosts, 'Prometheus');
      await untilUp(2, 'n1', 'n2', 'n3');
      const scrape =
        'curl --silent --fail --header "authorization: ' +
        'Bearer $(ssh 10.0.0.1 cat /srv/archipelago-data/token)" http://10.0.0.1:7003/metrics';
      expect(await on(2, scrape)).toContain('archipelago_cluster_voters_up 3');
      const [, config = ''] = /^```yaml\n([\s\S]*?)^```$/m.exec(SECTIONS.get('Prometheus')!)!;
      await on(
        1,
        'install -D /srv/archipelago-data/token /etc/prometheus/archipelago-token; ' +
          `cat > prometheus.yml <<'YAML'\n${config}YAML`,
      );
      expect(await on(1, 'promtool check config prometheus.yml')).toMatch(/SUCCESS: \d+ rules found/);
    });

    it('shows the load, the space, the events and the findings of `doctor`', async () => {
      expect(await follow(hosts, 'Current load')).toMatch(/^NODE +R-IOPS.*^total/ms);
      expect(await follow(hosts, 'Space usage')).toMatch(/EXCLUSIVE +SHARED.*^web +volume +10G/ms);
      await on(1, 'archipelago volume rm vm1 --permanent');
      expect(await follow(hosts, 'Events and logs')).toContain('Volume vm1 was removed');
      expect(await follow(hosts, 'Running doctor', { mayFail: ['archipelago doctor'] })).toContain('Remedy:');
    });

    it('verifies a snapshot, the objects and their index', async () => {
      expect(await follow(hosts, 'Scrub')).toMatch(/1 object and 1 snapshot .* verified, no damage/);
      expect(await follow(hosts, 'Damaged object index')).toContain('The object index is intact');
    });

    it('frees space in the store', async () => {
      await on(1, 'archipelago volume create old-disk --size 64M');
      await follow(hosts, 'Full store');
      expect(await on(1, 'archipelago volume ls')).not.toContain('old-disk');
    });

    it('replaces a damaged volume with a clone of its snapshot', async () => {
      const io = (volume: string, command: string) =>
        on(1, `qemu-io -f raw -c '${command}' -c flush "$(archipelago volume uri ${volume})"`);
      const rados = 'rados --pool blocks --namespace prod';
      await on(1, 'archipelago volume create disk --size 64M');
      await io('disk', 'write -P 1 0 4M');
      await on(1, `archipelago volume snapshot disk disk@monday; ${rados} ls > before`);
      await io('disk', 'write -P 2 8M 4M');
      await on(1, `${rados} ls | grep --invert-match --line-regexp --fixed-strings --file before | xargs ${rados} rm`);
      await follow(hosts, 'Damaged map', { fails: ['archipelago volume check disk'] });
      expect(await io('disk-of-monday', 'read -P 1 0 4M')).not.toMatch(/failed/);
    });

    it('replaces a dead node', async () => {
      await cut(3);
      await eventually('the status reports the failed node', async () =>
        /^WARNING \[node-down\] Node n3 .* The next failure[\s\S]*archipelago cluster remove n3/.test(
          await on(1, 'archipelago cluster status'),
        ),
      );
      const [shown] = blocksOf('docs/guides/operating.md', 'text', 'Replacing a failed node');
      expect(await on(1, 'archipelago cluster status')).toContain(shown);
      await addHost();
      expect(await follow(hosts, 'Replacing a failed node')).toMatch(/^Healthy: 3 nodes are up/m);
      await untilUp(1, 'n1', 'n2', 'n5');
    });

    it('recovers from a lost majority', async () => {
      await cut(2);
      await cut(5);
      await eventually('the status reports the lost quorum', async () =>
        /^CRITICAL \[no-quorum\] .* 1 of 3 voters are up[\s\S]*archipelago node recover/.test(
          await on(1, 'archipelago cluster status'),
        ),
      );
      await follow(hosts, 'Lost majority', {
        fails: ['archipelago node recover --config /srv/archipelago-data/n1/node.toml'],
      });
      await untilUp(1, 'n1');
    });

    it('restores the cluster from the store when no node is left', async () => {
      await follow(hosts, 'Backup');
      await cut(1);
      await follow(hosts, 'Lost cluster');
      await follow(hosts, 'Adoption');
      await untilUp(4, 'n6');
      expect(
        await on(4, 'qemu-io -r -f raw -c "read -P 1 0 4M" "$(archipelago volume uri disk-of-monday)"'),
      ).not.toMatch(/failed/);
    });
  });

  it.each([
    { title: 'Shared directory', npm: false, user: 'archipelago' },
    { title: 'Hosts with npm', npm: true, user: 'root' },
  ])('sets up two nodes of the user $user by the section $title', async ({ title, npm, user }) => {
    const network = await Hosts.create();
    const options = { npm, nspawn: [`--bind=${network.directory('store')}:/mnt/archipelago`] };
    const [first, second] = [await network.add(options), await network.add(options)];
    if (!npm) for (const host of [first, second]) await download(host, deb);
    await follow([first, second], title);
    await first.run(
      'archipelago volume create disk --size 64M; ' +
        'qemu-io -f raw -c \'write -P 1 0 64k\' -c flush "$(archipelago volume uri disk)"',
    );
    await second.run(`qemu-io -r -f raw -c 'read -P 1 0 64k' "$(archipelago volume uri disk)"`);
    expect(
      await second.run('stat --format %U "/proc/$(systemctl show --value --property MainPID archipelago@n2)"'),
    ).toBe(user);
  });

  it('still sets up root nodes with the commands of its 0.3.0 edition', async () => {
    const network = await Hosts.create();
    const options = { npm: true, directory: '/srv', nspawn: [`--bind=${network.directory('store')}:/mnt/archipelago`] };
    const [first, second] = [await network.add(options), await network.add(options)];
    const units = 'cp "$(npm root --global)"/archipelago/systemd/* /etc/systemd/system/; systemctl daemon-reload';
    await first.run(`${units}
      archipelago up --nodes 1 --listen /ip4/10.0.0.1/tcp/7001 --store-directory /mnt/archipelago --detach
      archipelago down
      systemctl enable --now archipelago@n1`);
    await second.run(`${units}
      ssh 10.0.0.1 'cd /srv && archipelago cluster invite' | archipelago cluster join - --name n2 --listen /ip4/10.0.0.2/tcp/7001
      systemctl enable --now archipelago@n2`);
    expect(await second.run('qemu-img info "$(archipelago volume uri first)"')).toContain('virtual size: 10 GiB');
  });

  it('has no command for a host that these tests did not run', () => {
    const onHosts = [...SECTIONS].filter(([, text]) => text.includes('# on 10.0.0.'));
    expect(onHosts.map(([title]) => title).sort()).toEqual([...followed].sort());
  });
});
