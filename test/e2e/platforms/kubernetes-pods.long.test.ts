/**
 * kubernetes/driver.yaml, unchanged, under a real Kubernetes. The sidecars are stand-ins:
 * support/kubernetes/fake-sidecar.ts.
 */
import { copyFileSync, readFileSync } from 'node:fs';
import type { PersistentVolumeClaim, Pod } from 'kubernetes-types/core/v1.d.ts';
import { expect, it } from 'vitest';
import { blocksOf } from '../../support/manual.ts';
import { requireTools } from '../../support/tools.ts';
import { buildPackage, PACKAGE_TOOLS } from '../support/debian-package.ts';
import type { Host } from '../support/host.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';
import { addKubernetesHost, CONVERGE_TIMEOUT_MS, converge, KUBELET_SYSCTLS } from '../support/kubernetes/cluster.ts';
import { eventually, sleep } from '../support/wait.ts';

const VOLUMES = ['ext4', 'xfs', 'block'] as const;
type Volume = (typeof VOLUMES)[number];

/** Written by each pod between two steps. */
const RECORDS = 10;
const POLL_MS = 1_000;

/**
 * Shell functions for records of 4 KiB whose content depends on their number. `put` syncs, and `get` bypasses the page
 * cache.
 */
function recordFunctions(volume: Volume): string {
  const [file, block] = volume === 'block' ? ['/data', '$1'] : ['/data/$1', '0'];
  return `
    set -eo pipefail
    record() { printf '${volume} %0${4094 - volume.length}d\\n' $1 >/record; }
    put() { record $1; dd if=/record of=${file} seek=${block} bs=4096 conv=notrunc,fsync status=none; }
    get() { record $1; dd if=${file} skip=${block} bs=4096 count=1 iflag=direct status=none | cmp - /record; }`;
}

/** The first error ends the pod for good. Its log lists the records that are synced and verified. */
const WRITE =
  'trap exit TERM; exec 3</data; i=0; while :; do i=$((i + 1)); put $i; get $i; get $((i / 2 + 1)); echo $i; ' +
  'sleep 0.2; done';

function claimOf(volume: Volume): PersistentVolumeClaim {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '320Mi' } } };
  const kind = {
    storageClassName: volume === 'xfs' ? 'xfs' : 'archipelago',
    volumeMode: volume === 'block' ? 'Block' : 'Filesystem',
  };
  return { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: volume }, spec: { ...spec, ...kind } };
}

function podOf(role: string, volume: Volume, script: string): Pod {
  const use =
    volume === 'block'
      ? { volumeDevices: [{ name: 'data', devicePath: '/data' }] }
      : { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `${role}-${volume}`, labels: { role } },
    spec: {
      restartPolicy: 'Never',
      containers: [
        {
          name: role,
          image: 'busybox:1.37',
          command: ['sh', '-c', `${recordFunctions(volume)}\n${script}`.replaceAll('$', '$$$$')],
          ...use,
        },
      ],
      volumes: [{ name: 'data', persistentVolumeClaim: { claimName: volume } }],
    },
  };
}

const apply = (host: Host, items: readonly object[]) =>
  host.run(`kubectl create -f - <<'END'\n${JSON.stringify({ apiVersion: 'v1', kind: 'List', items })}\nEND`);

/**
 * Reads the container runtime's log files, so it works while kubelet is stopped. 0 for a pod that has not started.
 * Fails if a pod has logged an error.
 */
async function lastRecords(host: Host): Promise<number[]> {
  const logs = await Promise.all(
    VOLUMES.map((volume) => host.try(`cat /var/log/pods/default_writer-${volume}_*/writer/0.log`)),
  );
  return logs.map(({ stdout }, index) => {
    expect(stdout.match(/ stderr .*/g), VOLUMES[index]).toBeNull();
    return Number(stdout.match(/(?<= stdout F )\d+$/gm)?.at(-1) ?? 0);
  });
}

async function expectProgress(host: Host): Promise<void> {
  const before = await lastRecords(host);
  const hasProgressed = async () => {
    await sleep(POLL_MS);
    return (await lastRecords(host)).every((last, index) => last >= before[index]! + RECORDS);
  };
  await eventually('each pod has written more records', hasProgressed, CONVERGE_TIMEOUT_MS);
}

async function podsOf(host: Host, selector: string): Promise<Pod[]> {
  return (
    JSON.parse(await host.run(`kubectl get pods --all-namespaces --selector=${selector} --output=json`)) as {
      items: Pod[];
    }
  ).items;
}

const phasesOf = async (host: Host, role: string) =>
  (await podsOf(host, `role=${role}`)).map(({ status }) => status?.phase);

/** On one host the second controller stays pending. */
async function controllerContainers(host: Host) {
  const statuses = (await podsOf(host, 'app=archipelago-controller')).flatMap(
    ({ status }) => status?.containerStatuses ?? [],
  );
  return Object.fromEntries(statuses.map((status) => [status.name, status]));
}

async function restartEverything(host: Host): Promise<void> {
  await host.run('kubectl --namespace archipelago rollout restart daemonset/node deployment/controller');
  await host.run('kubectl --namespace archipelago rollout status daemonset/node');
  await converge(async () => {
    const pods = await podsOf(host, 'app=archipelago-controller');
    expect(pods.map(({ metadata }) => metadata?.annotations?.['kubectl.kubernetes.io/restartedAt'])).toEqual([
      expect.any(String),
      expect.any(String),
    ]);
    expect((await controllerContainers(host))['driver']?.ready).toBe(true);
  });
  await expectProgress(host);

  await host.run('systemctl restart archipelago@n1');
  await expectProgress(host);
  await host.run('systemctl kill --signal=KILL archipelago-front@n1 archipelago@n1');
  await expectProgress(host);

  await host.run('systemctl stop kubelet');
  await expectProgress(host);
  await host.run('systemctl start kubelet');
  await expectProgress(host);

  // A longer outage of the node ends the controller, and with it the sidecars that would hold the lease.
  const before = await controllerContainers(host);
  await host.run('systemctl stop archipelago-front@n1');
  await converge(async () => {
    const { driver, attacher } = await controllerContainers(host);
    expect(driver?.lastState?.terminated?.exitCode).toBe(5);
    expect(attacher?.restartCount).toBeGreaterThan(before['attacher']!.restartCount);
  });
  await host.run('systemctl start archipelago@n1');
  await expectProgress(host);
}

/** New pods check all records, after the volumes were detached and nothing of them is cached. */
async function verify(host: Host, lasts: readonly number[], script: (volume: Volume) => string): Promise<void> {
  await host.run('kubectl delete pods --all');
  await converge(async () =>
    expect(await host.run('kubectl get volumeattachments --output=name; archipelago volume mapped --json')).toBe('[]'),
  );
  await apply(
    host,
    VOLUMES.map((volume, index) =>
      podOf('reader', volume, `for i in $(seq ${lasts[index]}); do get $i; done; ${script(volume)}`),
    ),
  );
  await converge(async () =>
    expect(await phasesOf(host, 'reader')).toEqual(Array(3).fill(expect.stringMatching(/Succeeded|Failed/))),
  );
  const logs = await host.run('kubectl logs --prefix --selector=role=reader');
  expect(await phasesOf(host, 'reader'), logs).toEqual(Array(3).fill('Succeeded'));
}

interface Installation {
  readonly host: Host;
  /** Has the directory `kubernetes`. */
  readonly directory: string;
}

const INSTALLATIONS = {
  'Debian package': async (hosts: Hosts) => {
    const host = await addKubernetesHost(hosts, {});
    copyFileSync(await buildPackage(hosts.directory('package')), host.path('/tmp/archipelago.deb'));
    await host.run(`
      apt-get install --yes /tmp/archipelago.deb
      archipelago cluster init --listen ${host.address} --store-directory /srv/store`);
    return { host, directory: '/usr/share/archipelago' };
  },
  npm: async (hosts: Hosts) => {
    const host = await addKubernetesHost(hosts, { npm: true, directory: '/srv' });
    const directory = '/usr/local/lib/node_modules/archipelago';
    await host.run(`
      cp ${directory}/systemd/*.service /etc/systemd/system
      archipelago up --nodes 1 --detach; archipelago down
      systemctl enable --now archipelago@n1`);
    return { host, directory };
  },
};

const commandsOf = (section: string) => blocksOf('docs/guides/kubernetes.md', 'sh', section).join('');
const readSysctls = () => Object.keys(KUBELET_SYSCTLS).map((name) => readFileSync(`/proc/sys/${name}`, 'utf8'));

async function runScenario(install: (hosts: Hosts) => Promise<Installation>): Promise<void> {
  const sysctls = readSysctls();
  const { host, directory } = await install(await Hosts.create());
  await host.run(`
    ${commandsOf('Installation').replace('/usr/share/archipelago', directory)}
    sed 's/name: archipelago/name: xfs/; s/fstype: ext4/fstype: xfs/' storage-class.yaml | kubectl apply -f -`);
  await apply(
    host,
    VOLUMES.flatMap((volume) => [claimOf(volume), podOf('writer', volume, WRITE)]),
  );
  await expectProgress(host);
  for (const type of ['ext4', 'xfs'])
    expect(await host.run(`kubectl exec writer-${type} -- grep ' /data ' /proc/mounts`)).toContain(` /data ${type} rw`);

  await restartEverything(host);
  expect(await phasesOf(host, 'writer')).toEqual(Array(3).fill('Running'));

  // This data is closed but not synced when the host shuts down under its running pods.
  for (const type of ['ext4', 'xfs'])
    await host.run(`kubectl exec writer-${type} -- sh -c 'echo closed >/data/unsynced'`);
  await host.run(`kubectl exec writer-block -- sh -c 'echo closed | dd of=/data bs=1M seek=300'`);
  const lasts = await lastRecords(host);
  await host.reboot();
  await converge(() => host.run('kubectl get --raw /readyz'));
  expect(await host.run('journalctl --unit=archipelago-host --output=cat')).toContain('Unmapped 3 of 3 volumes.');
  await verify(host, lasts, (volume) =>
    volume === 'block'
      ? 'dd if=/data bs=1M skip=300 count=1 of=/unsynced; grep closed /unsynced'
      : 'grep closed /data/unsynced',
  );

  expect(await host.run(`cd ${directory}/kubernetes\n${commandsOf('Creating a volume')}`)).toMatch(/^pvc-/m);

  await host.run('kubectl delete pods,persistentvolumeclaims --all');
  await converge(async () => expect(await host.run('archipelago volume ls --json')).not.toContain('pvc-'));
  expect(readSysctls()).toEqual(sysctls);
}

async function loseAndRestoreSite(): Promise<void> {
  const { host, directory } = await INSTALLATIONS.npm(await Hosts.create());
  await host.run(commandsOf('Installation').replace('/usr/share/archipelago', directory));
  const runPod = async (role: string, script: string) => {
    await apply(host, [podOf(role, 'ext4', script)]);
    await converge(async () => expect(await phasesOf(host, role)).toEqual(['Succeeded']));
    await host.run('kubectl delete pods --all');
    await converge(async () => expect(await host.run('archipelago volume mapped --json')).toBe('[]'));
  };
  await apply(host, [claimOf('ext4')]);
  await runPod('writer', 'put 1');
  await host.run(`
    archipelago backup create --all --to /srv/backups
    systemctl stop archipelago-front@n1 archipelago@n1; rm -r /srv/archipelago-data
    archipelago up --nodes 1 --detach; archipelago down; systemctl start archipelago@n1`);
  await converge(() => host.run('archipelago volume ls'));
  const { volumes } = JSON.parse(await host.run('archipelago backup restore --all --from /srv/backups --json'));
  const volume = volumes.find(({ name }: { name: string }) => name.startsWith('pvc-'));
  await host.run(
    `pv=${volume.name} old=${volume.oldHandle} new=${volume.newHandle}\n${commandsOf('After a site restore')}`,
  );
  await runPod('reader', 'get 1');
}

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS, 'kubernetes-packages'])('pods on ext4, XFS and block volumes', () => {
  for (const [name, install] of Object.entries(INSTALLATIONS)) {
    it(`survive restarts of the driver, the node, kubelet and the host (${name})`, { timeout: 30 * 60_000 }, () =>
      runScenario(install),
    );
  }

  it('find their data after a site restore', { timeout: 30 * 60_000 }, loseAndRestoreSite);
});
