/** Uploads by hashmap, with garbage collection between their requests, and between a lookup and its commit. */
import { pause } from '../../../../src/base/index.ts';
import { blockHash } from '../../../../src/objects/core/hashes.ts';
import { Host } from '../../host.ts';
import { bytesOf, cellsWithin, offsetOf } from '../cells.ts';
import { CONTAINER, checkObject, OBJECT_NAMES, TAG_HEADER } from '../checks.ts';
import type { Gateway } from '../cluster/gateway.ts';
import type { StoredObject } from '../model.ts';
import type { Operation, Run } from '../run.ts';
import { collect } from './maintenance.ts';
import { ALWAYS, put, remove } from './object-requests.ts';
import { ensureContainer } from './objects.ts';

/** After this time the generation of a small upload is closed, so that garbage collection examines its blocks. */
const GENERATION_MS = 120_000;

/** One object of one block, and the two requests that upload it. */
class HashmapUpload {
  readonly object: StoredObject;
  private readonly path: string;
  private readonly content: Uint8Array<ArrayBuffer>;

  constructor(name: string, source: StoredObject, tag: number) {
    // Equal hashmaps have equal ETags, which differ from the MD5 of the content.
    this.object = { ...source, tag, version: -Math.abs(source.version) };
    this.path = `/${CONTAINER}/${name}?hashmap`;
    this.content = new Uint8Array(source.sizeBytes);
    for (const cell of cellsWithin(source.sizeBytes))
      this.content.set(bytesOf(source.cells[cell]![0]!), offsetOf(cell));
  }

  async putHashmap(gateway: Gateway): Promise<number> {
    const hashmap = JSON.stringify({ bytes: this.content.byteLength, hashes: [blockHash(this.content)] });
    const headers = { [TAG_HEADER]: String(this.object.tag) };
    return (await gateway.request('PUT', this.path, headers, Buffer.from(hashmap))).status;
  }

  postBlock(gateway: Gateway): Promise<unknown> {
    const headers = { 'content-type': 'application/octet-stream' };
    return gateway.request('POST', `/${CONTAINER}?update`, headers, this.content);
  }
}

async function isReady(run: Run): Promise<boolean> {
  if (run.mayFail('write', ...run.damaged)) return false;
  return run.model.objects.length === 1 && ensureContainer(run);
}

/** `status` is that of the first hashmap. Like kamaki, the client does not recover from a second 409. */
async function complete(run: Run, name: string, upload: HashmapUpload, status: number): Promise<void> {
  let last = status;
  if (status === 409) {
    await run.succeed(upload.postBlock(run.anyNode().gateway));
    if (run.random.chance(0.5)) await collectLater(run);
    last = await run.succeed(upload.putHashmap(run.anyNode().gateway));
  }
  if (last !== 201)
    run.violate('available', `the hashmap of ${name} has the status ${last} after its block was posted`);
  run.model.objects = [new Map(run.model.objects[0]).set(name, upload.object)];
  await checkObject(run, name, run.anyNode(), 'nothing-removed');
}

async function letGenerationsClose(run: Run): Promise<void> {
  const { clock } = new Host('client', run.cluster.time.scheduler, 1, () => undefined);
  await run.succeed(pause(clock, GENERATION_MS));
}

async function collectLater(run: Run): Promise<void> {
  await letGenerationsClose(run);
  await collect(run, true);
}

async function uploadNewContent(run: Run): Promise<void> {
  if (!(await isReady(run))) return;
  const name = run.pick(OBJECT_NAMES)!;
  const source = put(run, name, ALWAYS).apply(new Map())!.get(name)!;
  const upload = new HashmapUpload(name, source, source.tag);
  run.note('hashmap upload', `${name} tag ${source.tag}`);
  await complete(run, name, upload, await run.succeed(upload.putHashmap(run.anyNode().gateway)));
}

/** The hashmap finds its block in the object that it replaces. That object is deleted before the commit arrives. */
async function uploadOverDeleted(run: Run): Promise<void> {
  if (!(await isReady(run))) return;
  const [name, source] = run.pick(run.model.objects[0]!) ?? [];
  if (name === undefined || source === undefined || source.isSnapshotCopy) return;
  const upload = new HashmapUpload(name, source, run.uniqueNumber());
  const { gateway } = run.anyNode();
  run.note('delayed hashmap', `${name} tag ${upload.object.tag}`);
  await letGenerationsClose(run);
  const [delayed, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  gateway.interruption = {
    kind: 'delay',
    meanwhile() {
      delayed.resolve();
      return released.promise;
    },
  };
  const status = upload.putHashmap(gateway);
  await run.succeed(Promise.race([delayed.promise, status]));
  gateway.interruption = null;
  await run.succeed(remove(run, name, ALWAYS).send(run.anyNode().gateway));
  await collect(run, true);
  released.resolve();
  await complete(run, name, upload, await run.succeed(status));
}

export const HASHMAP_OPERATIONS: readonly Operation[] = [
  { name: 'hashmap upload', weight: 2, perform: uploadNewContent },
  { name: 'delayed hashmap', weight: 2, perform: uploadOverDeleted },
];
