/** Kubernetes hosts on Ceph, and the commands of the guides for them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Pod } from 'kubernetes-types/core/v1.d.ts';
import { expect } from 'vitest';
import { blocksOf } from '../../../../chaos/fixtures/manual.ts';
import type { AtEnd } from '../../../../chaos/process/ending.ts';
import type { ClusterView } from '../../../../src/api/admin.ts';
import { VERSION } from '../../../../src/daemon/version.ts';
import type { Host } from '../../support/host.ts';
import { Hosts } from '../../support/hosts.ts';
import { addKubernetesHost, addKubernetesWorker, converge } from '../../support/kubernetes/cluster.ts';
import { importImages } from '../../support/kubernetes/images.ts';
import { buildProductImages, PRODUCT_REPOSITORY } from '../../support/kubernetes/product-images.ts';

/** Two builds of this version, by their image tags. */
export const VERSIONS = { first: VERSION, next: `${VERSION}+next` };
export const STATE_DIRECTORY = '/var/lib/archipelago';

const INSTALLATION = blocksOf('docs/guides/kubernetes.md', 'sh', 'Installation');
const CLI_FUNCTION = INSTALLATION[3]!.split('\n')[0]!;
const CAPABILITIES = `mon 'allow r' osd 'allow rw pool=maps namespace=kubernetes, allow rw pool=blocks namespace=kubernetes'`;

interface SiteOptions {
  readonly hostCount?: number;
  /** Further images, as for `buildProductImages`. */
  readonly programs?: Readonly<Record<string, string>>;
}

export class Site {
  /** The first has the control plane. The last is the only worker. */
  readonly hosts: readonly [Host, ...Host[]];
  private readonly cephDirectory: string;

  constructor(hosts: Site['hosts'], cephDirectory: string) {
    this.hosts = hosts;
    this.cephDirectory = cephDirectory;
  }

  static async create(
    atEnd: AtEnd,
    versions: Readonly<Record<string, string>> = VERSIONS,
    { hostCount = 4, programs }: SiteOptions = {},
  ): Promise<Site> {
    const network = await Hosts.create(atEnd);
    const [ceph, archive] = await Promise.all([network.startCeph(), buildProductImages(network, versions, programs)]);
    const first = await addKubernetesHost(network, {});
    const addWorker = () => addKubernetesWorker(network, first);
    const hosts = [first, ...(await Promise.all(Array.from({ length: hostCount - 1 }, addWorker)))] as const;
    await importImages(archive, hosts);
    return new Site(hosts, ceph);
  }

  get worker(): Host {
    return this.hosts.at(-1)!;
  }

  /** Runs a script as the administrator of the guides. */
  run(script: string): Promise<string> {
    return this.hosts[0].run(`cd /opt\n${CLI_FUNCTION}\nexec </dev/null\n${script}`);
  }

  /** Creates the Ceph user, and the namespace with its Secret. */
  prepare(): Promise<string> {
    const read = (file: string) => readFileSync(join(this.cephDirectory, file), 'utf8');
    const keyring = /\[client\.admin\]\s+key = \S+/.exec(read('keyring'))![0];
    return this.run(`
      printf '[global]\\nmon host = %s\\n' ${this.monitor()} >/etc/ceph/ceph.conf
      echo '${keyring}' >/etc/ceph/ceph.client.admin.keyring
      ceph auth del client.archipelago
      ceph auth add client.archipelago ${CAPABILITIES}
      ${INSTALLATION[1]}`);
  }

  /** Creates the Secret `store-key`, and leaves its key in store.key. */
  createStoreKey(): Promise<string> {
    return this.run(INSTALLATION[4]!);
  }

  /** The guide's command. `options` are appended, and `store` replaces its last line. */
  install(options = '', store?: string, chart = 'charts/archipelago'): Promise<string> {
    const command = INSTALLATION[2]!
      .replace('registry.example.org/archipelago', PRODUCT_REPOSITORY)
      .replace('charts/archipelago', chart)
      .replace('10.0.0.254', this.monitor())
      .trim()
      .replace(/.*$/, (line) => store ?? line);
    return this.run(`${command} --set image.tag=first,devices.driver=fuse --timeout 10m ${options}`);
  }

  upgrade(options: string): Promise<string> {
    return this.run(`helm upgrade archipelago charts/archipelago --reset-then-reuse-values ${options}`);
  }

  /** Asks the first host's node. */
  async status(): Promise<ClusterView> {
    const pod = await this.pod('voter', 'host1');
    return JSON.parse(await this.run(`kubectl exec ${pod.metadata!.name} -- archipelago cluster status --json`));
  }

  /** Waits until exactly these hosts have members, all with leases, and resolves to the members' names. */
  expectMembers(voters: readonly string[], learners: readonly string[]): Promise<string[]> {
    return converge(async () => {
      const { nodes } = await this.status();
      expect(nodes.map(({ host, role, lease }) => `${host} ${role} ${lease}`).sort()).toEqual(
        [...voters.map((host) => `${host} voter true`), ...learners.map((host) => `${host} learner true`)].sort(),
      );
      return nodes.map(({ name }) => name).sort();
    });
  }

  async pod(component: string, host: string): Promise<Pod> {
    const selectors = `--selector=app.kubernetes.io/component=${component} --field-selector=spec.nodeName=${host}`;
    const { items } = JSON.parse(await this.run(`kubectl get pods ${selectors} --output=json`));
    expect(items).toHaveLength(1);
    return items[0];
  }

  create(items: readonly object[]): Promise<string> {
    return this.run(`kubectl create -f - <<'END'\n${JSON.stringify({ apiVersion: 'v1', kind: 'List', items })}\nEND`);
  }

  private monitor(): string {
    return /mon host = \[(v2:[\d.:]+)/.exec(readFileSync(join(this.cephDirectory, 'ceph.conf'), 'utf8'))![1]!;
  }
}
