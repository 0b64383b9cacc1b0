/** Lints and renders the Helm chart, and checks the result against the Kubernetes API types and against our commands. */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PodSpec } from 'kubernetes-types/core/v1.d.ts';
import { expect, it, onTestFinished } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { blocksOf, readPage } from '../../../chaos/fixtures/manual.ts';
import { run } from '../../../chaos/process/programs.ts';
import { previousRelease } from '../../../chaos/process/released.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { VERSION } from '../../../src/daemon/version.ts';
import { runCli } from '../../../src/gateway/cli/run.ts';
import { NodeState } from '../../../src/setup/kubernetes/node-state.ts';
import { NO_HANDLERS } from '../../gateway/cli/in-process.ts';
import { requireTools } from '../../support/tools.ts';
import { problemsOf, type Resource } from '../csi/resource-types.ts';

const CHART = 'charts/archipelago';
const DEFINITIONS = ['snapshot.storage.k8s.io/v1/VolumeSnapshotClass', 'monitoring.coreos.com/v1/ServiceMonitor'];
const REQUIRED = { image: { repository: 'example.org/archipelago' }, voters: ['a', 'b', '123'] };
const CEPH = { ...REQUIRED, store: { ceph: { monitors: ['10.0.0.254', '[v2:10.0.0.253:3300]'], secret: 'ceph' } } };
const DIRECTORY = { ...REQUIRED, store: { directory: { claimName: 'store' } } };
const EVERYTHING = {
  ...CEPH,
  ...parse(blocksOf('docs/guides/kubernetes-operations.md', 'yaml')[0]!),
  image: { ...REQUIRED.image, pullSecrets: ['registry'] },
  store: { ...CEPH.store, encryption: { secret: 'sealed', secretKey: 'passphrase' } },
  objects: { enabled: true, filesPage: true, tlsSecret: 'objects-tls' },
  snapshots: { groups: true },
  backups: { claimName: 'backups', credentialsSecret: 'bucket', keySecret: 'keys' },
  diskCache: { hostPath: '/mnt/ssd', size: '200G' },
  config: {
    store: { cacheBytes: 1_073_741_824 },
    objects: { publicUrl: 'https://example.org/$(HOST)', accountContainers: 5 },
  },
};

const helm = (values: object, ...args: string[]) =>
  run('helm', [...args, '--values=-', '--namespace=storage'], { input: JSON.stringify(values) });

async function render(values: object, definitions: readonly string[] = [], chart = CHART): Promise<Resource[]> {
  const text = await helm(values, 'template', ...definitions.map((each) => `--api-versions=${each}`), 'release', chart);
  return parseAllDocuments(text).flatMap((document) => document.toJS() ?? []);
}

const nameOf = ({ metadata }: Resource) => (metadata as { name: string }).name.replace('archipelago-', '');
const kindsOf = (resources: readonly Resource[]) => resources.map(({ kind }) => kind);

function podsOf(resources: readonly Resource[]): Record<string, PodSpec> {
  return Object.fromEntries(
    resources.flatMap((each) => {
      const pod = (each['spec'] as { template?: { spec: PodSpec } } | undefined)?.template?.spec;
      return pod === undefined ? [] : [[nameOf(each), pod]];
    }),
  );
}

const containersOf = (resources: readonly Resource[]) =>
  Object.entries(podsOf(resources)).flatMap(([pod, { containers, initContainers = [] }]) =>
    [...initContainers, ...containers].map((container) => ({ ...container, id: `${pod}/${container.name}` })),
  );

/** Parses the pod's arguments as the CLI does, after kubelet's expansion. */
async function configOf({ containers }: PodSpec, address = '10.0.0.1') {
  const variables: Record<string, string> = { $$: '$', '$(HOST)': 'a', '$(ADDRESS)': address };
  const args = containers[0]!.args!.map((arg) => arg.replace(/\$\$|\$\(\w+\)/g, (found) => variables[found]!));
  let state: NodeState | undefined;
  const nodePod = async (options: never) => {
    state = new NodeState(options);
  };
  await runCli(args, { handlers: { ...NO_HANDLERS, nodePod }, clock: systemClock, version: VERSION });
  return state!.planAnyMember();
}

requireTools(['helm'])('the Helm chart', () => {
  it('passes the linter, and renders only what Kubernetes accepts', async () => {
    const resources: Resource[] = [];
    for (const values of [CEPH, DIRECTORY, EVERYTHING]) {
      expect(await helm(values, 'lint', '--strict', CHART)).toContain('0 chart(s) failed');
      resources.push(...(await render(values)));
    }
    expect(await problemsOf(resources)).toBe('');
    for (const { containers, initContainers = [], volumes = [] } of Object.values(podsOf(resources))) {
      const mounted = [...initContainers, ...containers].flatMap(({ volumeMounts = [] }) => volumeMounts);
      expect(new Set(mounted.map(({ name }) => name))).toEqual(new Set(volumes.map(({ name }) => name)));
    }
  });

  it('has the version of the program, and a reference that names each value', () => {
    expect(parse(readFileSync(`${CHART}/Chart.yaml`, 'utf8'))).toMatchObject({ version: VERSION, appVersion: VERSION });
    const reference = readPage('docs/reference/helm-chart.md');
    const names = Object.keys(parse(readFileSync(`${CHART}/values.yaml`, 'utf8')));
    expect(names.filter((name) => !new RegExp(`^\\| \`${name}[.\`]`, 'm').test(reference))).toEqual([]);
  });

  it('uses the snapshot and Prometheus CRDs only where they exist', async () => {
    const [without, all] = [await render(EVERYTHING), await render(EVERYTHING, DEFINITIONS)];
    expect(JSON.stringify(without)).not.toMatch(/snapshot|ServiceMonitor/i);
    expect(kindsOf(all)).toEqual(expect.arrayContaining(['StorageClass', 'VolumeSnapshotClass', 'ServiceMonitor']));
    const { spec } = all.find(({ kind }) => kind === 'ServiceMonitor') as {
      spec?: { selector: { matchLabels: object } };
    };
    expect(all.find((each) => nameOf(each) === 'metrics')).toMatchObject({
      metadata: { labels: spec!.selector.matchLabels },
    });
  });

  it("gives the sidecars the images, options and permissions of the host package's manifests", async () => {
    const manifests = parseAllDocuments(readFileSync('kubernetes/driver.yaml', 'utf8')).map((each) => each.toJS());
    const sidecarsOf = (resources: readonly Resource[]) =>
      containersOf(resources)
        .filter(({ id, image }) => image!.startsWith('registry.k8s.io') && !id.startsWith('pull/'))
        .map(({ image, args }) => [
          image,
          ...args!.filter((arg) => !/http-endpoint|registration-path/.test(arg)).sort(),
        ])
        .sort();
    const rulesOf = (resources: readonly Resource[]) =>
      resources.find((each) => each.kind === 'ClusterRole' && nameOf(each) === 'controller')!['rules'] as object[];
    const chart = await render(CEPH, DEFINITIONS);
    expect(sidecarsOf(chart)).toEqual(sidecarsOf(manifests));
    expect(rulesOf(chart).slice(1)).toEqual(rulesOf(manifests));
  });

  it('requests resources, sets no limit, and gives privileges only to the containers that use devices', async () => {
    const containers = containersOf(await render(EVERYTHING, DEFINITIONS));
    for (const { resources } of containers) expect(Object.keys(resources!)).toEqual(['requests']);
    const { privileged = [], confined = [] } = Object.groupBy(containers, ({ securityContext }) =>
      securityContext!.privileged ? 'privileged' : 'confined',
    );
    expect(privileged.map(({ id }) => id).sort()).toEqual([
      'controller/driver',
      'devices/devices',
      'plugin/driver',
      'plugin/prepare-host',
    ]);
    for (const { id, securityContext } of confined) {
      const runAsUser = /^pull\/|\/(node|members|check)$/.test(id) ? 61007 : 0;
      expect(securityContext, id).toMatchObject({
        runAsUser,
        readOnlyRootFilesystem: true,
        capabilities: { drop: ['ALL'] },
      });
    }
  });

  it('keeps the template of the device helpers when the hosts change, and never replaces their pods', async () => {
    const specOf = async (values: object) => (await render(values)).find((each) => nameOf(each) === 'devices')!['spec'];
    const spec = await specOf(CEPH);
    expect(spec).toMatchObject({ updateStrategy: { type: 'OnDelete' } });
    expect(await specOf({ ...EVERYTHING, ...REQUIRED, voters: ['x'], workers: { nodeSelector: { a: 'b' } } })).toEqual(
      spec,
    );
  });

  it("upgrades with only the previous chart's values, and keeps its template of the device helpers", async () => {
    const previous = join(await previousRelease(), CHART);
    // `--reuse-values` replaces the chart's defaults with those of the installed one.
    const reused = mkdtempSync(join(tmpdir(), 'arch-chart-'));
    onTestFinished(() => rmSync(reused, { recursive: true }));
    cpSync(CHART, reused, { recursive: true });
    cpSync(join(previous, 'values.yaml'), join(reused, 'values.yaml'));
    const values = { ...CEPH, devices: { imageTag: 'kept' } };
    const resources = await render(values);
    expect(podsOf(await render(values, [], reused))).toEqual(podsOf(resources));
    const helpersOf = (all: readonly Resource[]) => all.find((each) => nameOf(each) === 'devices')!['spec'];
    expect(helpersOf(resources)).toEqual(helpersOf(await render(values, [], previous)));
  });

  it("pulls each DaemonSet's images on the nodes' hosts before an upgrade and a rollback", async () => {
    const image = { ...EVERYTHING.image, pullPolicy: 'Always' };
    const resources = await render({ ...EVERYTHING, image, devices: { imageTag: 'other' } });
    const daemonSets = resources.filter(({ kind }) => kind === 'DaemonSet');
    const { pull, plugin } = podsOf(daemonSets);
    expect(new Set(pull!.initContainers!.map(({ image }) => image))).toEqual(
      new Set(containersOf(daemonSets).map(({ image }) => image)),
    );
    const { affinity, tolerations } = plugin!;
    expect(pull).toMatchObject({ affinity, tolerations, imagePullSecrets: [{ name: 'registry' }] });
    const policies = Object.fromEntries(
      containersOf(daemonSets).map(({ id, imagePullPolicy }) => [id, imagePullPolicy]),
    );
    expect(policies).toMatchObject({
      'pull/product': 'Always',
      'worker/prepare': 'IfNotPresent',
      'worker/node': 'IfNotPresent',
    });

    const hooks = resources.flatMap((each) => {
      const { annotations = {} } = each.metadata as { annotations?: Record<string, string> };
      const isCheck = annotations['helm.sh/hook'] === 'pre-upgrade,pre-rollback';
      return isCheck ? [`${annotations['helm.sh/hook-weight']} ${each.kind} ${nameOf(each)}`] : [];
    });
    expect(hooks).toEqual(expect.arrayContaining(['-1 DaemonSet pull', '0 Job check-upgrade', '1 Job check-images']));
  });

  it("sets the SELinux type of the confined containers that use the host's directories or the socket", async () => {
    for (const [seLinuxType, expected] of [
      [undefined, { type: 'spc_t' }],
      ['super_t', { type: 'super_t' }],
      ['', undefined],
    ] as const) {
      for (const { id, securityContext, volumeMounts } of containersOf(
        await render({ ...CEPH, seLinuxType }, DEFINITIONS),
      )) {
        const needsType = volumeMounts !== undefined && !securityContext!.privileged;
        expect(securityContext!.seLinuxOptions, id).toEqual(needsType ? expected : undefined);
      }
    }
  });

  it('configures nodes that listen only on what the values name', async () => {
    const [plain, full] = [podsOf(await render(DIRECTORY)), podsOf(await render(EVERYTHING))];
    expect(await configOf(plain['voter']!)).toMatchObject({
      listen: '/ip4/10.0.0.1/tcp/7001',
      store: { kind: 'file', directory: '/mnt/store', sharedDirectory: true },
      http: { listen: { host: '127.0.0.1', port: 7003 } },
      objects: null,
    });
    expect(await configOf(full['voter']!, 'fd00::1')).toMatchObject({
      dataListen: '/ip6/fd00::1/tcp/7002',
      store: {
        client: 'client.archipelago',
        namespace: 'kubernetes',
        cacheBytes: 2 ** 30,
        diskCacheBytes: 200 * 2 ** 30,
      },
      http: { listen: { host: 'fd00::1', tls: { keyFile: '/etc/archipelago/dashboard/tls.key' } } },
      objects: { host: 'fd00::1', port: 7006, publicUrl: 'https://example.org/$(HOST)' },
      files: { port: 7007 },
    });
    expect(await configOf(full['worker']!)).toMatchObject({
      objects: null,
      files: null,
      accountLimits: { containers: 5 },
    });
  });

  it('sets http.insecure only for a dashboard without TLS, because 0.7.0 refuses the key', async () => {
    const voterWith = async (dashboard: object) => podsOf(await render({ ...DIRECTORY, dashboard }))['voter']!;
    expect((await configOf(await voterWith({ enabled: true, insecure: true }))).http.insecure).toBe(true);
    for (const dashboard of [{ insecure: true }, { enabled: true, insecure: true, tlsSecret: 'tls' }])
      expect((await voterWith(dashboard)).containers[0]!.args!.join()).not.toContain('insecure');
  });

  it("mounts the store's key only in the containers that open the store, and lets its Secret change", async () => {
    const [plain, resources] = [await render(CEPH), await render(EVERYTHING, DEFINITIONS)];
    expect(JSON.stringify(plain)).not.toMatch(/store-key|keyFile/);
    const mounts = containersOf(resources).flatMap(({ id, volumeMounts = [] }) =>
      volumeMounts.filter(({ name }) => name === 'store-key').map((mount) => [id, mount]),
    );
    const mount = { name: 'store-key', mountPath: '/etc/archipelago/store-key', readOnly: true };
    const users = ['voter', 'worker', 'check-upgrade'];
    expect(Object.fromEntries(mounts)).toEqual(Object.fromEntries(users.map((name) => [`${name}/node`, mount])));
    const secret = { secretName: 'sealed', defaultMode: 0o440, items: [{ key: 'passphrase', path: 'key' }] };
    for (const name of users) {
      const pod = podsOf(resources)[name]!;
      expect(pod.volumes).toContainEqual({ name: 'store-key', secret });
      expect((await configOf(pod)).store).toMatchObject({ keyFile: `${mount.mountPath}/key` });
    }
    expect(resources.filter(({ kind }) => kind === 'Secret').map(nameOf)).toEqual(['admission']);
  });

  it.each([
    ['image.repository is required', { ...CEPH, image: {} }],
    ['voters must name 1, 3 or 5 Nodes', { ...CEPH, voters: ['a', 'b'] }],
    ["at '/voters'", { ...CEPH, voters: ['a', 'b', 'a'] }],
    ['set exactly one of', REQUIRED],
    ['set exactly one of', { ...CEPH, store: { ...CEPH.store, ...DIRECTORY.store } }],
    ['belong together', { ...CEPH, store: { ceph: { monitors: ['10.0.0.254'] } } }],
    ['diskCache needs a Ceph store', { ...DIRECTORY, diskCache: EVERYTHING.diskCache }],
    ['objects.enabled needs objects.tlsSecret', { ...CEPH, objects: { enabled: true } }],
    ['serviceMonitor.enabled needs dashboard.enabled', { ...CEPH, serviceMonitor: { enabled: true } }],
    ['the ports must differ', { ...CEPH, ports: { admin: 7002 } }],
    ["at '/devices/driver'", { ...CEPH, devices: { driver: 'auto' } }],
    ["at '/store/encryption'", { ...CEPH, store: { ...CEPH.store, encryption: { key: 'in the values' } } }],
    ["at '/user'", { ...CEPH, user: 0 }],
    ['clusterId', { ...CEPH, config: { clusterId: 'x' } }],
    ['votres', { ...CEPH, votres: [] }],
  ])('refuses wrong values: %s', async (message, values) => {
    await expect(render(values)).rejects.toThrow(message);
  });
});
