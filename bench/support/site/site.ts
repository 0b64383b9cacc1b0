/** A cluster of the site benchmark, and the clients of its tenants. */
import { S3 } from '@aws-sdk/client-s3';
import { type Cluster, startCluster } from '../../../chaos/process/cluster.ts';
import type { RawAdminClient } from '../../../chaos/process/raw-admin.ts';
import { eventually } from '../../../chaos/process/wait.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { unixNbdUri } from '../../../src/nbd/uri.ts';
import type { Undoing } from '../interruptible.ts';
import { REGION, S3Client } from '../objects/s3-client.ts';

/** The keys that the original site has issued. */
export interface Tenant {
  readonly account: string;
  readonly key: string;
  readonly accessKey: string;
  readonly secretKey: string;
}

const USER = 'admin';

export class Site {
  readonly cluster: Cluster;
  readonly admin: RawAdminClient;
  readonly undoing: Undoing;

  static async start(undoing: Undoing, upArguments: readonly string[]): Promise<Site> {
    return new Site(await startCluster(undoing.atEnd, ...upArguments), undoing);
  }

  private constructor(cluster: Cluster, undoing: Undoing) {
    this.cluster = cluster;
    this.admin = cluster.admin('n1');
    this.undoing = undoing;
  }

  get config() {
    return loadConfig(nodePaths(this.cluster.directory, 'n1').config);
  }

  /** Spreads the volumes over the nodes by `place`. */
  uri(volume: string, place = 0): string {
    const { nodes } = this.cluster;
    return unixNbdUri(nodes[place % nodes.length]!.nbdSocket, volume);
  }

  async addTenant(account: string): Promise<Tenant> {
    const { key, s3 } = await this.admin.request('addUser', { body: { account, user: USER } });
    return { account, key: key!, accessKey: s3!.accessKey, secretKey: s3!.secretKey };
  }

  /** `bulk` needs a fraction of the CPU time of `sdk`. */
  async connect({ account, key, accessKey, secretKey }: Tenant) {
    const { host, port } = this.config.objects!;
    const endpoint = `http://${host}:${port}`;
    const token = await eventually(`${account} can authenticate`, () =>
      fetch(`${endpoint}/auth/v1.0`, { headers: { 'x-auth-user': `${account}:${USER}`, 'x-auth-key': key } }).then(
        ({ headers }) => headers.get('x-auth-token'),
        () => null, // The gateway starts with the first user.
      ),
    );
    const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
    const sdk = new S3({ endpoint, region: REGION, credentials, forcePathStyle: true });
    const bulk = new S3Client({ endpoint, accessKey, secretKey }, this.undoing.signal);
    this.undoing.atEnd(() => {
      sdk.destroy();
      bulk.close();
    });
    const swift = async (method: 'HEAD' | 'POST', path: string, headers: Record<string, string> = {}) => {
      const url = `${endpoint}/v1/AUTH_${account}${path}`;
      const response = await fetch(url, { method, headers: { ...headers, 'x-auth-token': token } });
      if (!response.ok) throw new Error(`${method} ${url} failed with ${response.status}`);
      return response.headers;
    };
    return { endpoint, sdk, bulk, swift };
  }
}

export type TenantClients = Awaited<ReturnType<Site['connect']>>;

export const range = (length: number) => Array.from({ length }, (_, place) => place);
