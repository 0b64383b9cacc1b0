/** Follows the rows of a backup: restores accounts and buckets, and finds the versions that the cluster lacks. */
import type { ObjectKey } from '../core/keys.ts';
import { isManifest } from '../core/manifests.ts';
import { BLOCK_BYTES, hasPieces, type NewPiece } from '../core/pieces.ts';
import { isDamageError } from '../damage/healer.ts';
import { ACCESS_NOUNS, accessKindsIn, describeRevocation, missingAccess, withoutRevoked } from './access.ts';
import type { NamedVersion, Placement } from './calls.ts';
import { isOutdated, updateOlderHeaders } from './older-access.ts';
import type { RestoreContext } from './restore-context.ts';
import type { RestoreScope } from './restore-scope.ts';
import type { RestoredBlocks } from './restored-blocks.ts';
import { RestoredBucket } from './restored-bucket.ts';
import type { AccountRow, BackupRow, BucketRow, GapRow, PieceRow, Replacing, VersionRow } from './rows.ts';

/** The limits of one step, which delays the requests of clients. */
const STEP_VERSIONS = 128;
const STEP_CHARACTERS = 128 << 10;

export interface PlannedVersion {
  readonly bucket: RestoredBucket;
  readonly row: VersionRow & Replacing;
  readonly version: NamedVersion;
  placement: Placement;
  /** The length of its pieces so far. */
  plannedBytes: number;
  /** Why its content cannot be restored. */
  problem: string | null;
  presentPieces?: AsyncIterator<NewPiece, void>;
}

export interface RestorePlan {
  /** The pieces to store, with their positions among the rows. */
  readonly pieces: { readonly owner: PlannedVersion; readonly row: PieceRow; readonly position: number }[];
  /** The versions and buckets whose rows have ended. */
  readonly versions: PlannedVersion[];
  readonly buckets: RestoredBucket[];
}

export interface PlannerOptions {
  readonly acceptLoss: boolean;
}

/** Groups consecutive items of one bucket into the requests for one step. */
export function* inSteps<Item extends Pick<PlannedVersion, 'bucket' | 'version'>>(items: readonly Item[]) {
  let step: Item[] = [];
  let characters = 0;
  for (const [place, item] of items.entries()) {
    step.push(item);
    characters += JSON.stringify(item.version).length;
    // The deletion of a copy may read its shares, and a step can ask for more keys only so often.
    const deletesCopy = item.version.replacesCopyOf !== undefined && item.version.settings.isMarker;
    const hasRoom = step.length < STEP_VERSIONS && characters < STEP_CHARACTERS && !deletesCopy;
    if (items[place + 1]?.bucket === item.bucket && hasRoom) continue;
    yield { bucket: item.bucket, step };
    [step, characters] = [[], 0];
  }
}

export const isWanted = ({ placement, problem, bucket }: PlannedVersion): boolean =>
  placement.state === 'absent' && problem === null && !bucket.isRefused;

const isInBucket = (row: ObjectKey, bucket: ObjectKey) =>
  row.account === bucket.account && row.container === bucket.container;

export class RestorePlanner {
  private readonly options: PlannerOptions;
  private readonly context: RestoreContext;
  private readonly blocks: RestoredBlocks;
  private account: AccountRow | null = null;
  private bucket: RestoredBucket | null = null;
  private open: PlannedVersion | null = null;
  private plan: RestorePlan = { pieces: [], versions: [], buckets: [] };

  constructor(options: PlannerOptions, context: RestoreContext, blocks: RestoredBlocks) {
    this.options = options;
    this.context = context;
    this.blocks = blocks;
  }

  /** Calls must not overlap. An empty batch ends the scope. */
  async add(rows: readonly BackupRow[], scope: RestoreScope): Promise<RestorePlan> {
    const plan: RestorePlan = { pieces: [], versions: [], buckets: [] };
    const begun: PlannedVersion[] = [];
    this.plan = plan;
    for (const [position, row] of rows.entries()) {
      if (row.kind === 'piece') this.addPiece(row, position);
      else if (row.kind === 'gap') this.addGap(row);
      else if (row.kind === 'account') await this.addAccount(row, scope);
      else if (row.kind === 'bucket') await this.beginBucket(row, scope).open(this.lastVersionOf(row));
      else if (row.kind === 'share') (await this.bucketOf(row, scope)).shares.add(row.path);
      else begun.push(...this.addVersion(row, await this.bucketOf(row, scope)));
    }
    if (rows.length === 0) this.endBucket();
    await this.place(begun.filter(({ bucket }) => !bucket.isNew));
    for (const each of begun.filter(({ row }) => isManifest(row.settings)))
      each.placement = await each.bucket.placeManifest(each.row, each.version, each.placement);
    if (this.context.dryRun) return { ...plan, pieces: [] };
    for (const { owner, row } of plan.pieces) if (owner.presentPieces) await this.offer(owner.presentPieces, row);
    return { ...plan, pieces: plan.pieces.filter(({ owner }) => isWanted(owner)) };
  }

  private async addAccount(row: AccountRow, scope: RestoreScope): Promise<void> {
    const { index, access, dryRun, hasIndex, totals, confirmTenant, keepsRevocations, report } = this.context;
    this.account = row;
    if (scope.level !== 'account') return;
    const { account } = row;
    const present = hasIndex ? (await index('look', { account, container: null, name: null })).account : null;
    const wanted = access.headers(row.settings.headers, access.admitsSecrets(account, present));
    const notes = new Set<string>();
    const headers = withoutRevoked(wanted, present?.headers ?? {}, (kind) => {
      const isRevoked = access.isRevoked(account, kind, present);
      const isLeftOut = isRevoked || (present !== null && keepsRevocations(account));
      if (isLeftOut) notes.add(isRevoked ? describeRevocation(kind) : access.missingAccessNote);
      return isLeftOut;
    });
    for (const note of notes) report('changed', row, note);
    for (const kind of accessKindsIn(missingAccess(headers, present?.headers ?? {})))
      report('unconfirmedGrants', row, ACCESS_NOUNS[kind]);
    const settings = { ...row.settings, headers };
    if (!dryRun) await confirmTenant(account);
    if (dryRun || (await index('restoreAccount', { account, settings })))
      totals.addedSettings += Object.keys(settings.headers).filter((name) => !present?.headers[name]).length;
    else report('conflicts', row, 'its metadata and groups do not fit beside the present ones');
    if (settings.quota && !present?.quota) totals.addedSettings++;
    if (present === null || !isOutdated(this.context, account)) return;
    const restored = { ...present, headers: { ...headers, ...present.headers } };
    await updateOlderHeaders(this.context, row, restored, { backedUp: row.settings.headers, wanted });
  }

  private lastVersionOf({ account }: ObjectKey): number {
    return (this.account?.account === account && this.account.settings.lastVersion) || 0;
  }

  private beginBucket(row: BucketRow, scope: RestoreScope): RestoredBucket {
    this.endBucket();
    this.bucket = new RestoredBucket(row, scope, this.context);
    return this.bucket;
  }

  private endBucket(): void {
    this.endVersion();
    if (this.bucket !== null) this.plan.buckets.push(this.bucket);
    this.bucket = null;
  }

  /** A bucket whose row is lost may have had versions and a Deny. */
  private async bucketOf(row: ObjectKey, scope: RestoreScope): Promise<RestoredBucket> {
    if (this.bucket !== null && isInBucket(row, this.bucket.row)) return this.bucket;
    const { account, container } = row;
    const settings = { headers: {}, createdAtMs: 0, modifiedAtMs: 0, versioning: 'enabled' } as const;
    const lost = { account, container, name: '', settings, configurations: { policy: null }, shares: 0 };
    const bucket = this.beginBucket({ kind: 'bucket', ...lost }, scope);
    if (this.options.acceptLoss) await bucket.open(this.lastVersionOf(row));
    else bucket.refuse('its settings are lost; --i-accept-loss restores its objects without them', 'lost');
    return bucket;
  }

  private addVersion(row: VersionRow, bucket: RestoredBucket): PlannedVersion[] {
    this.endVersion();
    const version = bucket.isRefused ? null : bucket.adapt(row);
    if (version === null) return [];
    const placement = { state: 'absent', isLatest: row.isLatest } as const;
    const planned = { bucket, row, version, placement, plannedBytes: 0, problem: null };
    this.open = planned;
    if (row.settings.size === 0) this.endVersion();
    return [planned];
  }

  private addPiece(row: PieceRow, position: number): void {
    const owner = this.open;
    if (owner === null) return;
    const { name, disk, settings } = owner.row;
    const isNext = isInBucket(row, owner.row) && row.name === name && row.offset === owner.plannedBytes;
    const isValid = isNext && (disk !== undefined || row.length <= BLOCK_BYTES);
    if (isValid) owner.plannedBytes += row.length;
    if (isValid && disk === undefined) this.plan.pieces.push({ owner, row, position });
    if (!isValid || owner.plannedBytes >= settings.size) this.endVersion();
  }

  private addGap(row: GapRow): void {
    const { report } = this.context;
    if (row.isRange) report('lost', row, `the records from here on are incomplete: ${row.problem}`);
    else if (this.open === null) report('lost', row, row.problem);
    this.endVersion(row.problem);
  }

  private endVersion(problem = 'the backup has only a part of it'): void {
    const { open } = this;
    if (open === null) return;
    if (open.plannedBytes !== open.row.settings.size) open.problem ??= problem;
    this.plan.versions.push(open);
    this.open = null;
  }

  private async place(planned: readonly PlannedVersion[]): Promise<void> {
    for (const { bucket, step } of inSteps(planned)) {
      const versions = step.map(({ version }) => version);
      const placements = await this.context.index('placeVersions', { bucket: bucket.identity!, versions });
      for (const [place, each] of step.entries()) {
        const placement = await bucket.review(each.version, placements[place]!);
        each.placement = placement;
        if (placement.state === 'present' && hasPieces(placement.content))
          each.presentPieces = this.blocks.reader.pieces(placement.content, placement.holder);
      }
    }
  }

  /** Lets a repeated restore share the blocks that an earlier one has written. */
  private async offer(pieces: AsyncIterator<NewPiece, void>, { id }: PieceRow): Promise<void> {
    try {
      const { value } = await pieces.next();
      if (value && id !== null) this.blocks.offer(id, value);
    } catch (error) {
      // The copies of an object that is damaged or deleted get their own blocks.
      if (!isDamageError(error)) throw error;
    }
  }
}
