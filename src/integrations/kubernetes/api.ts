/** The requests that the chart's pods send to the Kubernetes API server. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { ArchipelagoError } from '../../base/index.ts';
import { requestJson } from '../json-http.ts';

const TIMEOUT_MS = 15_000;
const MAX_RESPONSE_BYTES = 64 << 20;
const PAGE_ITEMS = 500;
/** A whole Node lists its container images, and has tens of kilobytes. */
const METADATA_ONLY = 'application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json';

const statusSchema = z.object({ message: z.string() });
const metadata = z.object({ name: z.string(), uid: z.string(), labels: z.record(z.string(), z.string()).default({}) });

/** Kubernetes omits empty lists and strings. */
const listOf = <Shape extends z.ZodRawShape>(shape: Shape) => z.array(z.object(shape)).default([]);
const text = z.string().default('');
const conditions = listOf({ type: z.string(), status: z.string(), message: text });

const nodeSchema = z.object({
  metadata,
  spec: z.object({ taints: listOf({ key: z.string() }) }).prefault({}),
  status: z.object({ addresses: listOf({ type: z.string(), address: z.string() }), conditions }),
});

const daemonSetSchema = z.object({
  metadata,
  status: z.object({ observedGeneration: z.number().default(0), desiredNumberScheduled: z.number() }),
});

const containers = listOf({ name: z.string(), image: text });
const containerStatuses = listOf({
  name: z.string(),
  imageID: text,
  restartCount: z.number(),
  state: z.object({
    waiting: z.object({ reason: text, message: text }).optional(),
    terminated: z.object({ exitCode: z.number() }).optional(),
  }),
});
const nodeSelector = z.object({ nodeSelectorTerms: listOf({ matchFields: listOf({ values: z.array(z.string()) }) }) });
const nodeAffinity = z.object({ requiredDuringSchedulingIgnoredDuringExecution: nodeSelector.optional() });

const podSchema = z.object({
  metadata: metadata.extend({ ownerReferences: listOf({ uid: z.string() }) }),
  spec: z.object({
    nodeName: z.string().optional(),
    affinity: z.object({ nodeAffinity: nodeAffinity.optional() }).optional(),
    initContainers: containers,
    containers,
  }),
  status: z.object({
    phase: text,
    message: text,
    conditions,
    initContainerStatuses: containerStatuses,
    containerStatuses,
  }),
});

const reviewSchema = z.object({
  status: z.object({
    authenticated: z.boolean().default(false),
    audiences: z.array(z.string()).default([]),
    error: z.string().optional(),
    user: z
      .object({ username: z.string().default(''), extra: z.record(z.string(), z.array(z.string())).default({}) })
      .prefault({}),
  }),
});

const attachmentSchema = z.object({
  spec: z.object({
    attacher: z.string(),
    nodeName: z.string(),
    source: z.object({ persistentVolumeName: z.string().default('(inline)') }),
  }),
});

export type KubernetesNode = z.output<typeof nodeSchema>;
export type DaemonSet = z.output<typeof daemonSetSchema>;
export type Pod = z.output<typeof podSchema>;
export type TokenReview = z.output<typeof reviewSchema>['status'];
export type VolumeAttachment = z.output<typeof attachmentSchema>['spec'];

export class KubernetesApi {
  private readonly credentials: string;
  private readonly host: string;
  private readonly port: string;

  /** `credentials` is the directory with the service account's `token` and the server's `ca.crt`. */
  constructor(credentials: string, env: NodeJS.ProcessEnv = process.env) {
    const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = env;
    if (!host || !port)
      throw new ArchipelagoError('invalid-argument', 'KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set', {
        hint: 'this command runs in a pod of the Helm chart; see docs/guides/kubernetes.md',
      });
    this.credentials = credentials;
    this.host = host;
    this.port = port;
  }

  node(name: string): Promise<KubernetesNode> {
    return this.request(`/api/v1/nodes/${encodeURIComponent(name)}`, nodeSchema);
  }

  nodes(): Promise<KubernetesNode[]> {
    return this.list('/api/v1/nodes', nodeSchema);
  }

  async nodeMetadata(): Promise<KubernetesNode['metadata'][]> {
    return (await this.list('/api/v1/nodes', z.object({ metadata }), METADATA_ONLY)).map((node) => node.metadata);
  }

  async nodeNames(): Promise<string[]> {
    return (await this.nodeMetadata()).map(({ name }) => name);
  }

  daemonSet(namespace: string, name: string): Promise<DaemonSet> {
    const path = `namespaces/${encodeURIComponent(namespace)}/daemonsets/${encodeURIComponent(name)}`;
    return this.request(`/apis/apps/v1/${path}`, daemonSetSchema);
  }

  pods(namespace: string): Promise<Pod[]> {
    return this.list(`/api/v1/namespaces/${encodeURIComponent(namespace)}/pods`, podSchema);
  }

  async volumeAttachments(): Promise<VolumeAttachment[]> {
    return (await this.list('/apis/storage.k8s.io/v1/volumeattachments', attachmentSchema)).map(({ spec }) => spec);
  }

  async reviewToken(token: string, audience: string): Promise<TokenReview> {
    const body = {
      apiVersion: 'authentication.k8s.io/v1',
      kind: 'TokenReview',
      spec: { token, audiences: [audience] },
    };
    return (await this.request('/apis/authentication.k8s.io/v1/tokenreviews', reviewSchema, { body })).status;
  }

  /** Reads from etcd and not from a cache, because it names no resource version. */
  private async list<Item>(path: string, item: z.ZodType<Item>, accept?: string): Promise<Item[]> {
    const schema = z.object({
      metadata: z.object({ continue: z.string().default('') }),
      items: z.array(item).nullable(),
    });
    const items: Item[] = [];
    let next = '';
    do {
      const query = new URLSearchParams({ limit: String(PAGE_ITEMS), continue: next });
      const page = await this.request(`${path}?${query}`, schema, { accept });
      items.push(...(page.items ?? []));
      next = page.metadata.continue;
    } while (next !== '');
    return items;
  }

  private async request<Value>(
    path: string,
    schema: z.ZodType<Value>,
    { body, accept = 'application/json' }: { body?: object; accept?: string | undefined } = {},
  ): Promise<Value> {
    const server = `the Kubernetes API server at ${this.host}`;
    const { token, ca } = await readCredentials(this.credentials);
    const response = await requestJson({
      server,
      host: this.host,
      port: this.port,
      method: body === undefined ? 'GET' : 'POST',
      path,
      headers: { accept, authorization: `Bearer ${token}` },
      ca,
      body,
      timeoutMs: TIMEOUT_MS,
      maxResponseBytes: MAX_RESPONSE_BYTES,
    });
    if (response.status >= 300) {
      const reason = statusSchema.safeParse(response.body).data?.message ?? `status ${response.status}`;
      throw new ArchipelagoError(response.status === 404 ? 'not-found' : 'unavailable', `${server} refused: ${reason}`);
    }
    const result = schema.safeParse(response.body);
    if (result.success) return result.data;
    const problem = z.prettifyError(result.error);
    throw new ArchipelagoError('unavailable', `${server} sent an unexpected response for ${path}: ${problem}`);
  }
}

/** kubelet replaces these files while the pod runs, so each request must read them. */
export async function readCredentials(directory: string): Promise<{ token: string; ca: string }> {
  const read = (name: string) =>
    readFile(join(directory, name), 'utf8').catch((error: unknown) => {
      throw ArchipelagoError.from(error, `reading ${join(directory, name)}`);
    });
  return { token: (await read('token')).trim(), ca: await read('ca.crt') };
}
