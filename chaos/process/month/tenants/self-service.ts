/** What a tenant does without the operator: it rotates the key of its laptop, and uses the trash of its bucket. */
import { DEFAULT_KEY } from '../../../../src/base/index.ts';
import { createKey, listKeys, revokeKey } from '../../../../src/object-client/keys.ts';
import { Trash } from '../../../../src/object-client/objects/trash.ts';
import type { Session } from '../../../../src/object-client/protocol.ts';
import { expectStatus } from '../../../../src/object-client/responses.ts';
import type { DeletedFile } from './folder.ts';
import { actAs, connectTo, isRefused, readerOf, requestToken, type TenantContext, type User } from './user.ts';

/** The tenant empties its trash long before. */
const RETENTION_SECONDS = 86_400;
const KEY_OPTIONS = { readOnly: false, expiresInSeconds: 86_400 };
const CHECKED_REVOCATIONS = 2;

const otherBucketOf = ({ account }: User) => `${account}-other`;

export const trashOf = (session: Session, container: string, name = '') =>
  new Trash(session, { account: session.account, container, name, isFolder: name === '' });

export class SelfService {
  /** After the first rotation, its key is restricted to the bucket. */
  laptop: User;
  private readonly month: TenantContext;
  private readonly owner: User;
  private readonly container: string;
  private readonly revoked: { user: User; token: string | null }[] = [];
  /** A token of the laptop's key, from the last check. */
  private token: string | null = null;
  /** The files that the last sync has deleted, the newest first. A renamed file is not in the trash. */
  private deleted: DeletedFile[] = [];

  private constructor(month: TenantContext, owner: User, container: string) {
    this.month = month;
    this.owner = owner;
    this.laptop = owner;
    this.container = container;
  }

  static async start(month: TenantContext, owner: User, container: string): Promise<SelfService> {
    await actAs(owner, month, async (session) => {
      for (const bucket of [container, otherBucketOf(owner)])
        expectStatus(bucket, await session.send({ method: 'PUT', resource: [owner.account, bucket] }), 201, 202);
      await trashOf(session, container).setRetention(RETENTION_SECONDS, true);
    });
    const service = new SelfService(month, owner, container);
    await service.rotateKey();
    return service;
  }

  /** Also revokes the keys of attempts whose response was lost. */
  async rotateKey(): Promise<void> {
    const { owner, month, container: bucket } = this;
    const issued = await actAs(owner, month, async (session) => {
      const key = await createKey(session, `laptop-${month.count('createdKeys')}`, { ...KEY_OPTIONS, bucket });
      for (const { name } of await listKeys(session))
        if (name !== DEFAULT_KEY && name !== key.name) await revokeKey(session, name);
      return key;
    });
    if (this.laptop !== owner) this.revoked.push({ user: this.laptop, token: this.token });
    this.laptop = issued;
    this.token = null;
  }

  /**
   * Restores a file that has spent a night and its GC cycles in the trash, and empties the trash. The next sync must
   * delete that file again, and `removed`.
   */
  async recycle(removed: DeletedFile): Promise<void> {
    const { owner, month, container } = this;
    const restored = this.deleted.slice(0, 1);
    await actAs(owner, month, async (session) => {
      await this.restore(session, restored);
      const trash = trashOf(session, container);
      await trash.empty((await trash.status()).horizon, true);
    });
    this.deleted = [removed, ...restored];
  }

  async verify(origin: string): Promise<void> {
    const { month, container, laptop } = this;
    const listing = await connectTo(origin, laptop, month.signal, (session) => trashOf(session, container).list());
    const [found, expected] = [listing, this.deleted].map((files) => String(files.map(({ name }) => name).sort()));
    if (found !== expected) month.violation('tenants', `the trash of ${container} has [${found}], not [${expected}]`);
    for (const { user, token } of this.revoked.slice(-CHECKED_REVOCATIONS)) {
      if (await isRefused(user, origin, container)) month.count('refusedKeys');
      else month.violation('tenants', `${origin} accepts the revoked key ${user.s3.accessKey}`);
      if (token === null) continue;
      const { status } = await readerOf(user, token, origin)(user.account, container);
      if (status === 401) month.count('refusedTokens');
      else month.violation('tenants', `a token of the revoked key ${user.s3.accessKey} gets ${status} at ${origin}`);
    }
    this.token = await requestToken(laptop, origin);
    for (const isS3 of [false, true]) {
      const { status } = await readerOf(laptop, this.token, origin)(laptop.account, otherBucketOf(laptop), isS3);
      if (status === 403) month.count('refusedBuckets');
      else month.violation('tenants', `the key ${laptop.s3.accessKey} gets ${status} outside its bucket`);
    }
  }

  /** Ends the tenant's month, because the bucket then differs from its folder. */
  restoreTrash(origin: string): Promise<void> {
    return connectTo(origin, this.owner, this.month.signal, (session) => this.restore(session, this.deleted));
  }

  private async restore(session: Session, files: readonly DeletedFile[]): Promise<void> {
    const { owner, month, container } = this;
    for (const { name, bytes } of files) {
      // The folder's share may have moved to another reader since the deletion.
      await trashOf(session, container, name).restore({ mayExpose: true });
      const response = await session.send({ method: 'GET', resource: [owner.account, container, name] });
      if (Buffer.compare(expectStatus(name, response, 200).body!, bytes) === 0) month.count('restoredFiles');
      else month.violation('tenants', `${container}/${name} has left the trash with the wrong content`);
    }
  }
}
