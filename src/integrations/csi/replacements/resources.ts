/** The Kubernetes resources that refer to volumes and snapshots. Unknown fields of a spec pass through unchanged. */
import type { Readable } from 'node:stream';
import { z } from 'zod';
import { ArchipelagoError } from '../../../base/index.ts';

const MAX_INPUT_MIB = 256;
const INPUT_HINT =
  'pass the output of `kubectl get pv,volumeattachments,volumesnapshots,volumesnapshotcontents -A -o json`';

const texts = z.record(z.string(), z.string());
/** Parsing drops the fields that belong to the old resource, such as its uid and finalizers. */
const metadata = z.object({
  name: z.string(),
  namespace: z.string().optional(),
  labels: texts.optional(),
  annotations: texts.optional(),
  ownerReferences: z.array(z.looseObject({ kind: z.string().optional() })).optional(),
});
const reference = z.looseObject({ namespace: z.string(), name: z.string(), uid: z.string().optional() });
const nodeSelectorTerm = z.looseObject({ matchExpressions: z.array(z.looseObject({ key: z.string() })).optional() });

const resource = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('PersistentVolume'),
    metadata,
    spec: z.looseObject({
      capacity: texts.optional(),
      claimRef: reference.optional(),
      csi: z.looseObject({ driver: z.string(), volumeHandle: z.string() }).optional(),
      nodeAffinity: z.object({ required: z.object({ nodeSelectorTerms: z.array(nodeSelectorTerm) }) }).optional(),
      persistentVolumeReclaimPolicy: z.string().optional(),
    }),
    status: z.object({ phase: z.string().optional() }).optional(),
  }),
  z.object({
    kind: z.literal('VolumeAttachment'),
    spec: z.object({ nodeName: z.string(), source: z.object({ persistentVolumeName: z.string().optional() }) }),
  }),
  z.object({
    kind: z.literal('VolumeSnapshot'),
    metadata,
    spec: z.looseObject({}),
    status: z.object({ boundVolumeSnapshotContentName: z.string().optional() }).optional(),
  }),
  z.object({
    kind: z.literal('VolumeSnapshotContent'),
    metadata,
    spec: z.looseObject({
      driver: z.string(),
      source: z.object({ snapshotHandle: z.string().optional() }),
      volumeSnapshotRef: reference,
    }),
    status: z.object({ snapshotHandle: z.string().optional() }).optional(),
  }),
]);

export type Resource = z.infer<typeof resource>;
export type ResourceOf<Kind extends Resource['kind']> = Extract<Resource, { kind: Kind }>;
export type Metadata = z.infer<typeof metadata>;
export type NodeSelectorTerm = z.infer<typeof nodeSelectorTerm>;

/** Reads a list or a single resource in JSON. `source` names the input in errors. */
export async function readResources(input: Readable, source: string): Promise<Resource[]> {
  const invalid = (problem: string) =>
    new ArchipelagoError('invalid-argument', `${source} ${problem}`, { hint: INPUT_HINT });
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  let value: { items?: unknown } | null;
  try {
    for await (const chunk of input as AsyncIterable<Buffer>) {
      sizeBytes += chunk.length;
      if (sizeBytes > MAX_INPUT_MIB * 2 ** 20) throw invalid(`is larger than ${MAX_INPUT_MIB} MiB`);
      chunks.push(chunk);
    }
    value = JSON.parse(Buffer.concat(chunks).toString());
  } catch (error) {
    if (error instanceof SyntaxError) throw invalid(sizeBytes === 0 ? 'is empty' : 'is not JSON');
    throw ArchipelagoError.from(error, `reading ${source}`);
  }
  const parsed = z.array(resource).safeParse(value?.items ?? [value]);
  if (parsed.success) return parsed.data;
  const { path, message } = parsed.error.issues[0]!;
  throw invalid(`has an unexpected value at ${['items', ...path].join('.')}: ${message}`);
}

/** Returns NaN for a quantity in a form that sizes do not usually have. */
export function parseQuantity(quantity: string): number {
  const [, count, prefix = ' ', binary] = /^([\d.]+(?:e\d+)?)(?:([kKMGTP])(i)?)?$/.exec(quantity) ?? [];
  return Number(count) * (binary ? 1024 : 1000) ** ' KMGTP'.indexOf(prefix.toUpperCase());
}

export function formatQuantity(bytes: number): string {
  const units = ['', 'Ki', 'Mi', 'Gi', 'Ti'];
  const power = units.findLastIndex((_, index) => bytes % 1024 ** index === 0);
  return `${bytes / 1024 ** power}${units[power]}`;
}
