/**
 * The Helm chart under real Helm and Kubernetes, on four hosts that have neither Node.js nor the package, with Ceph and
 * the `fuse` driver. The sidecars are stand-ins: support/kubernetes/fake-sidecar.ts. Each test continues the previous.
 */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { converge, startKubelet } from '../support/kubernetes/cluster.ts';
import { PRODUCT_IMAGE_TOOLS } from '../support/kubernetes/product-images.ts';
import { deleteNode, wipeWorker } from '../support/kubernetes/replacement.ts';
import { sleep } from '../support/wait.ts';
import { Site, STATE_DIRECTORY, VERSIONS } from './helm/site.ts';
import { Writers } from './helm/writers.ts';

const TIMEOUT = { timeout: 20 * 60_000 };
const VOTERS = ['host1', 'host2', 'host3'];
const ON_WORKER = ['host4', 'host4'];
const DRAIN = 'kubectl drain --ignore-daemonsets --delete-emptydir-data';
const HOST_STATE = [STATE_DIRECTORY, '/run/csi.archipelago'];
/** Longer than two checks of the controller for departed members. */
const REMOVAL_MS = 25_000;

let site: Site;
let writers: Writers;

const operations = (section: string) => blocksOf('docs/guides/kubernetes-operations.md', 'sh', section);
const report = (figures: object) => console.log(JSON.stringify(figures));
const expectUsualMembers = () => site.expectMembers(VOTERS, ['host4']);

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return Math.round((performance.now() - startMs) / 1000);
}

/** Resolves to the longest pause of the writers, which must neither restart nor move. */
async function survive(event: () => Promise<unknown>): Promise<number> {
  const pods = await writers.pods();
  const seconds = await writers.measurePause(event);
  expect(await writers.pods()).toEqual(pods);
  return seconds;
}

async function returnToWorker(): Promise<void> {
  await site.run('kubectl --namespace default delete pods --all');
  await writers.expectProgress();
  expect(await writers.hosts()).toEqual(ON_WORKER);
}

async function expectVersion(version: string): Promise<void> {
  expect((await site.status()).nodes.map((node) => node.version)).toEqual(Array(4).fill(version));
}

async function deleteWorker(name: string): Promise<void> {
  await wipeWorker(site.worker, HOST_STATE);
  await deleteNode(site.hosts[0], name);
}

requireTools([...HOST_TOOLS, ...PRODUCT_IMAGE_TOOLS, 'kubernetes-packages', 'helm'])('the Helm chart', () => {
  const ending = new Ending();
  let hasFailed = false;
  afterAll(() => ending.run(), TIMEOUT.timeout);
  beforeAll(async () => {
    site = await Site.create(ending.add);
    writers = new Writers(site);
  }, TIMEOUT.timeout);
  beforeEach(({ onTestFailed }) => {
    expect(hasFailed, 'an earlier step has failed').toBe(false);
    onTestFailed(async () => {
      hasFailed = true;
      console.log(
        await site.run(
          'kubectl get pods,volumeattachments -A -o wide; kubectl events -A --types=Warning | grep -v ClusterDNS | tail -n 20',
        ),
      );
    });
  });

  it("refuses the host package's driver and an unknown voter, and installs with one command", TIMEOUT, async () => {
    for (const host of site.hosts) expect((await host.try('command -v node || command -v archipelago')).status).toBe(1);
    await site.prepare();
    await site.create([
      { apiVersion: 'storage.k8s.io/v1', kind: 'CSIDriver', metadata: { name: 'csi.archipelago' }, spec: {} },
    ]);
    await expect(site.install('--take-ownership')).rejects.toThrow('already installed from the manifests');
    await site.run('kubectl delete csidriver csi.archipelago');
    await expect(site.install("--set 'voters={host1,host2,host9}'")).rejects.toThrow('the voter host9 is not a Node');

    const installation = await secondsOf(() => site.install());
    report({ installation, firstRecords: await secondsOf(() => writers.start()) });
    expect(await writers.hosts()).toEqual(ON_WORKER);
    await expectUsualMembers();
    expect(await site.run('archipelago doctor')).not.toMatch(/\[(modules|keyring)\]/);
    const { level, latestLevel, trash } = await site.status();
    expect({ level, trash }).toEqual({ level: latestLevel, trash: expect.anything() });
  });

  it('prepares a file system for several readers in the controller', TIMEOUT, async () => {
    const metadata = { name: 'shared', namespace: 'kube-public' };
    const claim = {
      storageClassName: 'archipelago',
      accessModes: ['ReadOnlyMany'],
      resources: { requests: { storage: '64Mi' } },
    };
    const container = { name: 'reader', image: 'busybox:1.37', volumeMounts: [{ name: 'data', mountPath: '/data' }] };
    const volumes = [{ name: 'data', persistentVolumeClaim: { claimName: 'shared' } }];
    const readers = ['host2', 'host4'];
    await site.create([
      { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata, spec: claim },
      ...readers.map((name) => ({
        apiVersion: 'v1',
        kind: 'Pod',
        metadata: { ...metadata, name },
        spec: { nodeName: name, containers: [container], volumes },
      })),
    ]);
    const kubectl = 'kubectl --namespace kube-public';
    for (const name of readers)
      expect(await converge(() => site.run(`${kubectl} exec ${name} -- grep ' /data ' /proc/mounts`))).toContain(
        ' ext4 ro,',
      );
    await site.run(`${kubectl} delete pods,persistentvolumeclaims --all`);
    await converge(async () => expect(await site.run('kubectl get persistentvolumes')).not.toContain('shared'));
  });

  it('keeps the pods writing through a refused upgrade, an upgrade and a rollback', TIMEOUT, async () => {
    const members = await expectUsualMembers();
    const { metadata } = await site.pod('worker', 'host4');
    await site.run('kubectl create secret generic broken --from-literal=tls.crt=x --from-literal=tls.key=x');
    for (const [values, refusal] of Object.entries({
      'store.ceph.blocksPool=maps': "the cluster uses the pools 'maps' and 'blocks'",
      'config.logLevel=loud': 'logLevel',
      'dashboard.enabled=true,dashboard.tlsSecret=broken': 'contains no certificate',
      'ports.admin=10250': 'is in use',
      'stateDirectory=/var/lib/other': 'cannot change',
      'kubeletDirectory=/var/lib/other': 'cannot change',
      'user=1000': 'cannot change',
      'paused=true': 'needs no recovery',
    }))
      await expect(site.upgrade(`--set ${values}`)).rejects.toThrow(refusal);
    expect((await site.pod('worker', 'host4')).metadata!.uid).toBe(metadata!.uid);
    // The next rollback would return to the failed revision.
    await site.run('helm rollback archipelago 1');

    const [upgradeCommand, rollbackCommand] = operations('Upgrading');
    const upgrade = await survive(() => site.run(upgradeCommand!.replace('NEW', 'next')));
    await expectVersion(VERSIONS.next);
    const rollback = await survive(() => site.run(rollbackCommand!));
    await expectVersion(VERSIONS.first);
    expect(await expectUsualMembers()).toEqual(members);
    report({ upgrade, rollback });
  });

  it('keeps the pods writing through a killed node, plugin, helper service and leader', TIMEOUT, async () => {
    const kill = (pattern: string) => site.worker.run(`pkill -KILL --full '^[^ ]*/node .*archipelago.js ${pattern}'`);
    const killNode = (index: number) => site.hosts[index]!.run("pkill -KILL --uid 61007 --full '^[^ ]*/node '");
    const node = await survive(() => killNode(3));
    const plugin = await survive(async () => {
      await kill('csi --mode=node');
      await site.run(`kubectl delete pod ${(await site.pod('plugin', 'host4')).metadata!.name}`);
    });
    const helperService = await survive(() => kill('kubernetes devices').then(() => sleep(5_000)));
    const { leader, nodes } = await site.status();
    const leaderHost = nodes.find(({ name }) => name === leader)!.host!;
    report({ node, plugin, helperService, leader: await survive(() => killNode(VOTERS.indexOf(leaderHost))) });
    await expectUsualMembers();
  });

  it('moves the pods in a drain, which ends the wait of a deleted pod of helpers', TIMEOUT, async () => {
    await survive(() => site.run(`${operations('Upgrading')[2]!.replace('NEW', 'next').trim()} --wait=false; sleep 5`));
    report({ drain: await writers.measurePause(() => site.run(`${DRAIN} host4`)) });
    expect(await writers.hosts()).not.toContain('host4');
    await converge(async () =>
      expect((await site.pod('devices', 'host4')).spec!.containers[0]!.image).toMatch(/:next$/),
    );
    await site.run('kubectl uncordon host4');
    await returnToWorker();
    await site.run(
      'kubectl delete pods --selector app.kubernetes.io/component=devices --field-selector spec.nodeName!=host4',
    );
  });

  it("lets only one voter's host be drained at a time", TIMEOUT, async () => {
    await site.run(`kubectl rollout status deployment/archipelago-controller; ${DRAIN} host2`);
    await expect(site.run(`${DRAIN} host3 --timeout=10s`)).rejects.toThrow('disruption budget');
    await site.run('kubectl uncordon host2 host3; kubectl rollout status deployment/archipelago-controller');
    await writers.expectProgress();
  });

  it('reboots the host under its pods, without losing a closed file', TIMEOUT, async () => {
    const members = await expectUsualMembers();
    await site.run("kubectl --namespace default exec ext4-0 -- sh -c 'echo closed >/data/unsynced'");
    let shutdown = 0;
    const reboot = await writers.measurePause(async () => {
      shutdown = await secondsOf(() => site.worker.shutDown());
      await site.worker.boot();
    });
    report({ shutdown, reboot });
    expect(await site.worker.run('cat /var/log/pods/*devices*/devices/0.log')).toMatch(
      /"unmapped":2,"failed":0.*the node has stopped/s,
    );
    expect(await site.run('kubectl --namespace default exec ext4-0 -- cat /data/unsynced')).toBe('closed');
    expect(await expectUsualMembers()).toEqual(members);
  });

  it("resumes a lost worker's pods elsewhere, fences the old ones, and keeps its member", TIMEOUT, async () => {
    const members = await expectUsualMembers();
    const taint = blocksOf('docs/guides/kubernetes.md', 'sh', 'When a host fails')[0]!.replace('host2', 'host4').trim();
    await site.worker.run('systemctl stop kubelet');
    await site.run('kubectl wait --for=condition=Ready=Unknown --timeout=5m node/host4');
    const failover = await secondsOf(async () => {
      await site.run(taint);
      await writers.expectFailed(3);
      await writers.expectProgress();
    });
    report({ failover });
    expect(await writers.hosts()).not.toContain('host4');

    await site.worker.cutPower();
    await converge(async () => expect((await site.status()).nodes.filter(({ lease }) => lease)).toHaveLength(3));
    await sleep(REMOVAL_MS);
    await site.worker.boot();
    await site.run(`${taint}-`);
    expect(await expectUsualMembers()).toEqual(members);
    await writers.expectProgress();
  });

  it('lets six workers join and leave, some under a used name', TIMEOUT, async () => {
    await deleteWorker('host4');
    const members = await site.expectMembers(VOTERS, []);
    const seen = new Set(members);
    const seconds: number[] = [];
    // A name returns both at once, and after its member was removed.
    for (const name of ['worker0', 'worker0', 'worker1', 'worker1', 'worker2', 'worker0']) {
      await startKubelet(site.hosts[0], site.worker, name);
      const join = async () => {
        const member = (await site.status()).nodes.find((node) => node.lease && !seen.has(node.name));
        expect(member).toMatchObject({ host: name, role: 'learner', mayVote: false });
        seen.add(member!.name);
      };
      seconds.push(await secondsOf(() => converge(join)));
      await deleteWorker(name);
    }
    report({ joins: seconds, lastRemoval: await secondsOf(() => site.expectMembers(VOTERS, [])) });
    expect((await site.status()).nodes.map(({ name }) => name).sort()).toEqual(members);
    await startKubelet(site.hosts[0], site.worker, 'host4');
    await expectUsualMembers();
    await converge(() => site.pod('devices', 'host4'));
    await returnToWorker();
  });

  it('opens the attached volumes for the new member of a host that has lost its state', TIMEOUT, async () => {
    const members = await expectUsualMembers();
    await wipeWorker(site.worker, HOST_STATE);
    await startKubelet(site.hosts[0], site.worker, 'host4');
    await writers.expectProgress();
    expect(await writers.hosts()).toEqual(ON_WORKER);
    expect(await expectUsualMembers()).not.toEqual(members);
  });

  it('refuses to uninstall while volumes are attached, and returns the same data afterwards', TIMEOUT, async () => {
    const members = await expectUsualMembers();
    const [uninstall] = operations('Uninstalling');
    const { version } = JSON.parse(await site.run('helm status archipelago --output=json'));
    await survive(() => expect(site.run(uninstall!)).rejects.toThrow('Kubernetes has 2 attached volumes'));
    await survive(() => site.run(`helm rollback archipelago ${version} --wait`));
    await writers.stop();
    await site.run(uninstall!);
    await converge(async () => expect(await site.run('kubectl get pods --output=name')).toBe(''));
    await site.install();
    await writers.resume();
    expect(await expectUsualMembers()).toEqual(members);
  });

  it('replaces a lost voter', TIMEOUT, async () => {
    await wipeWorker(site.hosts[2]!, HOST_STATE);
    report({ lostVoter: await survive(() => site.run(operations('A lost voter')[0]!)) });
    await site.expectMembers(['host1', 'host2', 'host4'], []);
    await startKubelet(site.hosts[0], site.hosts[2]!, 'host3');
    await site.expectMembers(['host1', 'host2', 'host4'], ['host3']);
  });

  it('creates no cluster after the loss of all voters, and restores the old one', TIMEOUT, async () => {
    const [pause, restore, resume, adopt] = operations('The loss of most or all voters');
    const members = await site.expectMembers(['host1', 'host2', 'host4'], ['host3']);
    await writers.stop();
    for (const index of [0, 1, 3])
      await site.hosts[index]!.run(`pkill -STOP --uid 61007; rm -r ${STATE_DIRECTORY}/node; pkill -KILL --uid 61007`);
    const logs = (host: string) =>
      site.pod('voter', host).then((pod) => site.run(`kubectl logs ${pod.metadata!.name}`));
    await converge(async () => expect(await logs('host1')).toContain('archipelago cluster restore'));

    await site.run(pause!.replace('host3', 'host4'));
    for (const host of ['host1', 'host2', 'host4'])
      await converge(async () => expect(await logs(host)).toContain('the release is paused'));
    expect(await converge(() => site.run(restore!))).toContain('currently the only member');
    await site.run(`${resume}${adopt}`);
    const restored = await site.expectMembers(['host1', 'host2', 'host4'], ['host3']);
    expect(restored.filter((name) => members.includes(name))).toEqual([]);
    await writers.resume();
  });

  it('starts over on a directory with the gateway and the dashboard, after a wrong image', TIMEOUT, async () => {
    await writers.stop();
    await site.run(`${operations('Uninstalling').join('')}kubectl delete pods --all; mkdir /srv/store`);
    const values = [
      'image.tag=missing,voters={host1},workers.nodeSelector.role=none,stateDirectory=/var/lib/second',
      'objects.enabled=true,objects.filesPage=true,objects.insecure=true,dashboard.enabled=true,dashboard.insecure=true',
    ];
    await site.install(`--wait=hookOnly --set '${values.join()}'`, '--set store.directory.hostPath=/srv/store');
    await converge(async () => expect((await site.pod('voter', 'host1')).status!.containerStatuses).toBeDefined());
    await site.upgrade('--set image.tag=first --wait');
    await site.expectMembers(['host1'], []);
    await site.run('archipelago account create demo');
    await site.run(operations('Objects, the dashboard and metrics')[0]!);
    const token = await site.run('kubectl get secret archipelago-metrics --output=jsonpath={.data.token} | base64 -d');
    const get = (url: string) =>
      converge(() => site.run(`curl --fail --silent -H 'Authorization: Bearer ${token}' ${url}`));
    expect(await get('10.0.0.1:7003/metrics')).toContain('archipelago_raft_has_leader');
    for (const port of [7003, 7007]) expect(await get(`--location 10.0.0.1:${port}`)).toContain('<script');
    await get('10.0.0.1:7006/healthcheck');
  });

  it('backs the site up to a claim, with a key from a Secret', TIMEOUT, async () => {
    const [volume, claim] = parseAllDocuments(
      blocksOf('docs/guides/kubernetes.md', 'yaml', 'Installation')[0]!.replaceAll('store', 'backups'),
    ).map((each) => each.toJS());
    await site.run('install -d -o 61007 -g 61007 /srv/backups');
    await site.create([
      { ...volume, spec: { ...volume.spec, nfs: undefined, mountOptions: [], hostPath: { path: '/srv/backups' } } },
      claim,
    ]);
    await site.run(
      `archipelago volume create kept --size 1M\n${operations('Backups')[0]}\narchipelago schedule run site`,
    );
    const list = 'archipelago backup ls --from /mnt/backups/site --key-file /etc/archipelago/backup-keys/site.key';
    await converge(async () => expect(await site.run(list)).toContain('kept'));
  });
});
