/**
 * The chart's checks before an upgrade and a rollback, under real Helm and Kubernetes as in
 * kubernetes-chart.long.test.ts, with one voter and one worker. The hosts reach no registry, so an image that a host
 * lacks is one whose pull fails. Each test continues the previous.
 */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { previousRelease } from '../../../chaos/process/released.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { requireTools } from '../../support/tools.ts';
import { NEXT_VERSION } from '../support/debian-package.ts';
import type { Host } from '../support/host.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { converge } from '../support/kubernetes/cluster.ts';
import { PRODUCT_IMAGE_TOOLS, PRODUCT_REPOSITORY } from '../support/kubernetes/product-images.ts';
import { writeNextVersion } from '../support/next-version.ts';
import { Site, STATE_DIRECTORY, VERSIONS } from './helm/site.ts';
import { Writers } from './helm/writers.ts';

vi.setConfig({ testTimeout: 20 * 60_000, hookTimeout: 20 * 60_000 });

const ONE_VOTER = "--set 'voters={host1}'";
const WAIT = '--wait --timeout 10m';
const RULE = '/run/udev/rules.d/59-archipelago-csi.rules';
const [SKIP_HOST] = blocksOf('docs/guides/kubernetes-operations.md', 'sh', 'A refused upgrade or rollback');

let site: Site;
let writers: Writers;

const addTag = (host: Host, from: string, tag: string) =>
  host.run(`ctr --namespace k8s.io images tag ${PRODUCT_REPOSITORY}:${from} ${PRODUCT_REPOSITORY}:${tag}`);
const removeTag = (host: Host, tag: string) =>
  host.run(`ctr --namespace k8s.io images remove ${PRODUCT_REPOSITORY}:${tag}`);
const revision = async () => JSON.parse(await site.run('helm status archipelago --output=json')).version as number;
const rules = () => Promise.all(site.hosts.map((host) => host.run('find /run/udev -name "*.rules"')));

const expectVersion = (version: string) =>
  converge(async () =>
    expect((await site.status()).nodes.map((node) => node.lease && node.version)).toEqual([version, version]),
  );

const expectNoHookLeft = () =>
  converge(async () =>
    expect(
      await site.run(
        'kubectl get pods,daemonsets,serviceaccounts,roles,rolebindings,clusterroles,clusterrolebindings --output=name',
      ),
    ).not.toContain('archipelago-pull'),
  );

/** The command must fail, and leave the nodes and the writers running. */
async function expectRefusal(command: () => Promise<unknown>, message: string | RegExp): Promise<void> {
  const columns = 'U:.metadata.uid,D:.metadata.deletionTimestamp,R:.status.containerStatuses[0].restartCount';
  const nodePods = () =>
    site.run(`kubectl get pods --selector csi.archipelago/node --output=custom-columns=${columns}`);
  const before = await nodePods();
  await expect(command()).rejects.toThrow(message);
  await writers.expectProgress();
  expect(await nodePods()).toEqual(before);
}

requireTools([...HOST_TOOLS, ...PRODUCT_IMAGE_TOOLS, 'kubernetes-packages', 'helm'])('the Helm chart', () => {
  const ending = new Ending();
  let hasFailed = false;
  afterAll(() => ending.run());
  beforeAll(async () => {
    const [previous, next] = [await previousRelease(), mkdtempSync(join(tmpdir(), 'next-version-'))];
    ending.add(() => rmSync(next, { recursive: true }));
    writeNextVersion(next);
    site = await Site.create(ending.add, { first: VERSIONS.first }, { hostCount: 2, programs: { previous, next } });
    writers = new Writers(site);
    cpSync(join(previous, 'charts/archipelago'), site.hosts[0].path('/opt/previous-chart'), { recursive: true });
    await site.prepare();
    await site.install(`${ONE_VOTER} --set image.tag=previous`, undefined, './previous-chart');
    await writers.start();
    expect(await writers.hosts()).toEqual(['host2', 'host2']);
  });
  beforeEach(({ onTestFailed }) => {
    expect(hasFailed, 'an earlier step has failed').toBe(false);
    onTestFailed(async () => {
      hasFailed = true;
      const warnings = 'kubectl events -A --types=Warning | grep -v ClusterDNS | tail -n 20';
      console.log(await site.run(`helm history archipelago; kubectl get pods -A -o wide; ${warnings}`));
    });
  });

  it('stops no node while a cordoned and tainted host cannot pull, and upgrades the previous chart', async () => {
    const upgrade = () =>
      site.run(`helm upgrade archipelago charts/archipelago --reuse-values --set image.tag=new ${WAIT}`);
    await site.run('kubectl cordon host2; kubectl taint node host2 dedicated=database:NoSchedule');
    await addTag(site.hosts[0], 'first', 'new');
    await expectRefusal(
      upgrade,
      /missing on 1 host, so no node was stopped \(host2: \S+:new: (ErrImagePull|ImagePull)/,
    );
    await expectNoHookLeft();

    await addTag(site.worker, 'first', 'new');
    console.log(JSON.stringify({ pauseSeconds: await writers.measurePause(upgrade) }));
    await expectVersion(VERSIONS.first);
    await expectNoHookLeft();
    expect(await site.run('kubectl get jobs --output=name')).toBe('');
    const { spec } = await site.pod('worker', 'host2');
    expect(spec!.containers[0]!.securityContext!.seLinuxOptions).toEqual({ type: 'spc_t' });
    await site.run('archipelago cluster upgrade --finish');
  });

  // These hosts run no udevd. kubernetes-lvm.long.test.ts has the effect on LVM.
  it("keeps udev from probing the volumes, and kubelet's loop device on a block volume", async () => {
    expect(await rules()).toEqual([RULE, RULE]);
    const devices = await site.worker.run(`
      pod=$(ls /var/lib/kubelet/plugins/kubernetes.io/csi/volumeDevices/*/dev)
      { grep -ls $pod /sys/block/loop*/loop/backing_file || true; } | cut -d / -f 4
      grep -oP '^/dev/\\Kloop\\d+(?= \\S+/globalmount ext4)' /proc/mounts`);
    expect(devices.split('\n')).toHaveLength(2);
    for (const device of devices.split('\n'))
      expect(await site.worker.run(`udevadm test --action=change /sys/block/${device}`)).toContain(
        'DM_UDEV_DISABLE_OTHER_RULES_FLAG=1',
      );
  });

  it("rolls back by itself after a failing pull of the device helpers' image", async () => {
    await addTag(site.hosts[0], 'first', 'helpers');
    await expectRefusal(
      () => site.upgrade('--set devices.imageTag=helpers --atomic --timeout 10m'),
      /host2: \S+:helpers: .*has been rolled back/s,
    );
  });

  it('refuses while a host that lacks the image is not ready, unless that host is exempted', async () => {
    await site.worker.run('systemctl stop kubelet');
    await site.run('kubectl wait --for=condition=Ready=Unknown --timeout=5m node/host2');
    await site.upgrade('--set workers.maxUnavailable=1');
    await expectRefusal(() => site.upgrade('--set image.tag=next'), 'host2: its Node is not ready');
    await site.run(SKIP_HOST!.replace('host4', 'host2'));
    await site.upgrade('--set image.tag=next');
    await site.worker.run('systemctl start kubelet');
    await site.run('kubectl label node host2 csi.archipelago/skip-pull-');
    await expectVersion(NEXT_VERSION);
    await site.run('kubectl rollout status daemonset/archipelago-plugin');
    await writers.expectProgress();
  });

  it('refuses a rollback that a host cannot pull, and one below the feature level', async () => {
    const current = await revision();
    // The previous revision has the tag `next` too, but was refused.
    const rollback = () => site.run(`helm rollback archipelago ${current - 2} ${WAIT}`);
    await removeTag(site.worker, 'new');
    await expectRefusal(rollback, /host2: \S+:new: /);

    await site.run('archipelago cluster upgrade --finish');
    const refusal = `the cluster is at feature level ${LATEST_LEVEL + 1}, but version ${VERSIONS.first} supports only`;
    await expectRefusal(rollback, refusal);
    await site.run(`helm rollback archipelago ${current} ${WAIT}`);

    // Without the node's socket, the check reads the level from Ceph.
    const socket = `${STATE_DIRECTORY}/node/admin.sock`;
    await site.run(`mv ${socket} ${socket}.hidden`);
    await expectRefusal(() => site.upgrade('--set image.tag=first'), refusal);
    await site.upgrade('--set workers.maxUnavailable=2');
    await site.run(`mv ${socket}.hidden ${socket}`);
  });

  it('removes the udev rule with the release', async () => {
    await writers.stop();
    await site.upgrade('--set devices.imageTag=next');
    await site.run('kubectl delete pods --selector app.kubernetes.io/component=devices');
    for (const host of ['host1', 'host2'])
      await converge(async () =>
        expect(await site.run(`kubectl logs ${(await site.pod('devices', host)).metadata!.name}`)).toContain('"ready"'),
      );
    expect(await rules()).toEqual([RULE, RULE]);
    await site.run('helm uninstall archipelago --wait');
    await converge(async () => expect(await site.run('kubectl get pods --output=name')).toBe(''));
    expect(await rules()).toEqual(['', '']);
  });

  it('fails an installation on a host without the device driver, and registers no CSI driver there', async () => {
    const drivers = (host: string) => site.run(`kubectl get csinode ${host} --output=jsonpath={.spec.drivers[*].name}`);
    await site.worker.run('rm /dev/fuse');
    await site.install(`${ONE_VOTER} --set image.tag=next --wait=false`);
    await converge(async () => expect(await drivers('host1')).toBe('csi.archipelago'));
    for (const component of ['plugin', 'devices'])
      await converge(async () =>
        expect(JSON.stringify((await site.pod(component, 'host2')).status)).toMatch(
          /cannot use the device driver 'fuse': Linux \S+ cannot load the module fuse/,
        ),
      );
    expect(await drivers('host2')).toBe('');
    await expect(site.run('kubectl rollout status daemonset/archipelago-plugin --timeout=10s')).rejects.toThrow();

    await site.worker.run('mknod --mode=666 /dev/fuse c 10 229');
    await site.run('kubectl uncordon host2; kubectl taint node host2 dedicated-');
    await converge(async () => expect(await drivers('host2')).toBe('csi.archipelago'));
    await writers.resume();
    expect(await writers.hosts()).toEqual(['host2', 'host2']);
  });
});
