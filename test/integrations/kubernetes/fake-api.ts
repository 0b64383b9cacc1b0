/** A Kubernetes API server with Nodes, VolumeAttachments and token reviews, and the credentials that pods would mount. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { KubernetesApi } from '../../../src/integrations/kubernetes/api.ts';
import { createCertificate } from '../../sockets/certificate.ts';

export const ACCOUNT = 'storage:archipelago-node';
const AUDIENCE = 'archipelago-admission';

export class FakeKubernetes {
  readonly directory = mkdtempSync(join(tmpdir(), 'arch-k8s-'));
  readonly nodes = new Map<string, { uid: string; address: string; labels: object }>();
  readonly attachments: object[] = [];
  /** The status of every response, if it is set. */
  failure: number | null = null;
  /** A path for which the pods have no permission. */
  forbiddenPath: string | null = null;
  port = 0;
  private readonly reviews = new Map<string, object>();
  private readonly admissionPair = createCertificate([AUDIENCE]);

  static async start(): Promise<FakeKubernetes> {
    const fake = new FakeKubernetes();
    const pair = createCertificate(['kubernetes']);
    const server = createServer(pair, async (request, response) => {
      const url = new URL(request.url!, 'https://kubernetes');
      const isKnown = request.headers.authorization === 'Bearer pod';
      const body = isKnown ? fake.respond(url, request.method === 'POST' ? await json(request) : null) : null;
      const failure = url.pathname === fake.forbiddenPath ? 403 : fake.failure;
      const status = failure ?? (body === null ? 404 : 200);
      response.writeHead(status).end(JSON.stringify(status === 200 ? body : { message: `planned ${status}` }));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    fake.port = (server.address() as AddressInfo).port;
    fake.write('credentials', { token: 'pod\n', 'ca.crt': pair.cert });
    fake.write('controller', { 'tls.crt': fake.admissionPair.cert, 'tls.key': fake.admissionPair.key });
    onTestFinished(() => {
      server.close();
      rmSync(fake.directory, { recursive: true });
    });
    return fake;
  }

  get environment() {
    return { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(this.port) };
  }

  get api(): KubernetesApi {
    return new KubernetesApi(join(this.directory, 'credentials'), this.environment);
  }

  addNode(name: string, address: string, labels = {}): void {
    this.nodes.set(name, { uid: randomUUID(), address, labels });
  }

  /** Returns the directory that a node's pod on this host mounts. `review` changes what Kubernetes says of its token. */
  mountToken(host: string, review: object = {}): string {
    const token = randomUUID();
    const extra = {
      'authentication.kubernetes.io/node-name': [host],
      'authentication.kubernetes.io/node-uid': [this.nodes.get(host)!.uid],
    };
    const user = { username: `system:serviceaccount:${ACCOUNT}`, extra };
    this.reviews.set(token, { authenticated: true, audiences: [AUDIENCE], user, ...review });
    return this.write(token, { token, 'ca.crt': this.admissionPair.cert });
  }

  private write(name: string, files: Record<string, string>): string {
    const directory = join(this.directory, name);
    mkdirSync(directory);
    for (const [file, text] of Object.entries(files)) writeFileSync(join(directory, file), text);
    return directory;
  }

  private respond({ pathname, searchParams }: URL, body: unknown): object | null {
    // Pages of two items.
    const start = Number(searchParams.get('continue'));
    const page = (items: object[]) => ({
      metadata: start + 2 < items.length ? { continue: String(start + 2) } : {},
      items: items.slice(start, start + 2),
    });
    const nodes = [...this.nodes].map(([name, { uid, address, labels }]) => ({
      metadata: { name, uid, labels },
      status: {
        addresses: [
          { type: 'Hostname', address: name },
          { type: 'InternalIP', address },
        ],
      },
    }));
    if (pathname === '/api/v1/nodes') return page(nodes);
    if (pathname.endsWith('/volumeattachments')) return page(this.attachments);
    if (!pathname.endsWith('/tokenreviews'))
      return nodes.find(({ metadata }) => pathname === `/api/v1/nodes/${metadata.name}`) ?? null;
    const { token, audiences } = (body as { spec: { token: string; audiences: string[] } }).spec;
    return { status: (audiences.includes(AUDIENCE) && this.reviews.get(token)) || { user: {}, error: 'unknown' } };
  }
}
