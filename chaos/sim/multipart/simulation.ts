/**
 * Most objects are uploaded in parts, which GC must keep although their generations are closed. The completion then
 * races with another one, with an abort, or with the replacement of a part. Some uploads are never finished.
 */
import { type Committed, objectCalls } from '../../../src/objects/calls.ts';
import { multipartTag, piecesOfParts, readParts } from '../../../src/objects/multipart/completion.ts';
import { MULTIPART_LIMITS, type UploadKey } from '../../../src/objects/multipart/records.ts';
import { checkUploadRace } from '../../checkers/upload-ends-once.ts';
import { type Build, type Content, METADATA, PiecesSimulation, type SimObject } from '../pieces/simulation.ts';

const SETTINGS = { metadata: { headers: {}, contentType: '', deleteAt: null } };

type Part = Content & { readonly number: number };

export class MultipartSimulation extends PiecesSimulation {
  private readonly multipartCounts = { parts: 0, replacedParts: 0, completions: 0, aborts: 0 };
  private readonly unfinished: UploadKey[] = [];

  protected override async upload(object: SimObject): Promise<void> {
    const { prng, multipartCounts } = this;
    if (prng.chance(0.2)) return super.upload(object);
    const key = { ...object.key, id: this.nextId() };
    await this.ask('createUpload', { ...key, settings: SETTINGS });
    this.unfinished.push(key);
    const numbers = [1, 2, 7].slice(0, 1 + prng.below(3));
    const stored = (await Promise.all(numbers.map((number) => this.putPart(key, number)))).flatMap(
      (part) => part ?? [],
    );
    const parts = stored.filter((_, place) => place === 0 || prng.chance(0.8));
    if (parts.length === 0 || prng.chance(0.1)) return;
    const content = { etag: multipartTag(parts), values: parts.flatMap(({ values }) => values) };
    const [first, second, replacement, abort] = await Promise.all([
      this.complete(key, parts, content),
      this.sometimes(0.3, () => this.complete(key, parts, content)),
      this.sometimes(0.4, () => this.putPart(key, this.pick(parts).number)),
      this.sometimes(0.15, async () => (await this.ask('abortUpload', key)) === null),
    ]);
    const { object: record } = await this.ask('look', object.key);
    const storedVersion = record?.etag === content.etag ? record.version! : null;
    const completions = [first, second].flatMap((result) => result?.version ?? []);
    checkUploadRace(key.id, { storedVersion, completions, isAborted: abort === true, isPartReplaced: !!replacement });
    if (storedVersion !== null) object.content = content;
    multipartCounts.completions += completions.length;
    multipartCounts.replacedParts += Number(!!replacement);
    multipartCounts.aborts += Number(abort === true);
    this.counts.uploads += Number(storedVersion !== null);
    Object.assign(this.counts, multipartCounts);
  }

  private async sometimes<Result>(chance: number, request: () => Promise<Result>): Promise<Result | null> {
    if (!this.prng.chance(chance)) return null;
    for (let turns = this.prng.below(8); turns > 0; turns--) await this.turn();
    return request();
  }

  /** Returns null unless the part was acknowledged. */
  private async putPart(key: UploadKey, number: number): Promise<Part | null> {
    const content = this.newContent();
    const result = await this.buildAndCommit(key.account, content, this.writing(key.account, content), (data) =>
      this.ask('commitPart', { ...key, ...data, number, etag: content.etag }),
    );
    if (result === null || 'refused' in result) return null;
    this.multipartCounts.parts++;
    return { ...content, number };
  }

  private async complete(key: UploadKey, listed: readonly Part[], content: Content): Promise<Committed | null> {
    const index = objectCalls(this.ask);
    const upload = await index.findUpload(key);
    if (upload === null || 'completed' in upload) return upload?.completed ?? null;
    const parts = (await readParts(index, key, 0, MULTIPART_LIMITS.parts)).filter((part) =>
      listed.some(({ etag }) => etag === part.etag),
    );
    if (parts.length < listed.length) return null;
    const build: Build = async ({ reader }, draft) => {
      for await (const piece of piecesOfParts(index, reader, key, parts)) await draft.add(piece);
    };
    const { id, ...name } = key;
    const { etag } = content;
    const fields = {
      etag,
      contentType: '',
      partCount: parts.length,
      completes: { id, etag, revision: upload.revision },
    };
    const result = await this.buildAndCommit(key.account, content, build, async (data) => {
      for (let turns = this.prng.below(this.pick([1, 40])); turns > 0; turns--) await this.turn();
      return index.commit({ ...name, ...METADATA, ...data, ...fields });
    });
    return result === null || 'refused' in result ? null : result;
  }

  /** The removal of a container aborts its uploads. */
  protected override async removeRest(): Promise<void> {
    for (const [account, container] of new Map(this.unfinished.map((key) => [key.account, key.container])))
      await this.until(this.ask('removeContainer', { account, container }));
  }
}
