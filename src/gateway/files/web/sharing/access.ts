/**
 * Who reaches a file or a folder, and the changes of the share dialog. Each change names only its difference, and is
 * applied to the share as the gateway has it, so that an outdated dialog cannot undo a revocation.
 */
import { ArchipelagoError } from '../../../../base/portable.ts';
import { Container } from '../../../../object-client/container.ts';
import { completeHiding } from '../../../../object-client/older-revocations.ts';
import { ACCOUNT_PREFIX, listPages, type Session } from '../../../../object-client/protocol.ts';
import { type Revocation, revokeAccess } from '../../../../object-client/revocations.ts';
import {
  NO_USER,
  type Share,
  type ShareRow,
  shareOf,
  sharingHeader,
  updateShare,
} from '../../../../object-client/share-requests.ts';
import { identifyRecipient } from './recipients.ts';

export type Right = 'read' | 'write';

/** The name of a folder ends with a slash. */
interface Item {
  readonly account: string;
  readonly bucket: string;
  readonly name: string;
}

export interface NamedShare extends Share {
  readonly name: string;
}

export interface Access {
  /** The item's share. It may have no entries. */
  readonly own: NamedShare;
  /** A folder can have a link under each of its spellings, `a` and `a/`. */
  readonly links: readonly NamedShare[];
  /** The share and the links that apply while `own` has no entries. */
  readonly parent: NamedShare | null;
  readonly linkedFolders: readonly NamedShare[];
  /** The paths inside a folder that have a share or a link of their own. */
  readonly inner: readonly NamedShare[];
}

export const hasEntries = ({ read, write }: Share): boolean => read.length + write.length > 0;

function rightsOf(share: Share | null): Map<string, Right> {
  return new Map((['read', 'write'] as const).flatMap((right) => share?.[right].map((each) => [each, right]) ?? []));
}

/** Returns the entries that admit users, in an order that a change of rights keeps. */
export const peopleOf = (share: Share | null): [entry: string, right: Right][] =>
  [...rightsOf(share)].filter(([entry]) => entry !== NO_USER).sort(([a], [b]) => a.localeCompare(b));

export const asFolder = (name: string): string => (name.endsWith('/') ? name : `${name}/`);

const pathOf = ({ account, bucket }: Item, name: string) => ({ account, container: bucket, name });

export async function readAccess(session: Session, item: Item): Promise<Access> {
  const { account, bucket, name } = item;
  const named = (row: ShareRow) => ({ ...shareOf(pathOf(item, row.name), row), name: row.name });
  const shares: NamedShare[] = [];
  const query = { shared: '', prefix: name.split('/')[0]! };
  for await (const { rows } of listPages<ShareRow>(session, bucket, [account, bucket], query))
    shares.push(...rows.map(named));
  // The nearest path comes first.
  const covering = shares.filter((each) => each.name === name || name.startsWith(asFolder(each.name))).reverse();
  const spellings = covering.filter((each) => each.name === name || asFolder(each.name) === name);
  const own = spellings.find(hasEntries) ?? named({ name });
  const parent = covering.find((each) => each !== own && hasEntries(each)) ?? null;
  const reaches = (folder: NamedShare) => (parent?.name.length ?? 0) <= asFolder(folder.name).length;
  return {
    own,
    links: spellings.filter((each) => each.publicUrl !== null && (each.isFolderLink || each.name === name)),
    parent,
    linkedFolders: covering.filter((each) => each.isFolderLink && !spellings.includes(each) && reaches(each)),
    inner: shares.filter((each) => name.endsWith('/') && each.name !== name && each.name.startsWith(name)),
  };
}

/** Returns one text for each grant and link that would reach the item without its own share. */
export const accessFromAbove = ({ parent, linkedFolders }: Access): string[] => [
  ...peopleOf(parent).map(String),
  ...linkedFolders.map(({ publicUrl }) => publicUrl!),
];

const outdated = (cause: string) =>
  new ArchipelagoError('conflict', `${cause} in the meantime, so nothing was changed`, {
    hint: 'check the access that is shown now',
  });

const OPENING = { 'x-allow-exposure': 'true' };

/** A revocation of a bare name would also reach a member or a group of that name. */
const unambiguous = (entry: string) =>
  /^\w[^:]*$/.test(entry) && !entry.startsWith(ACCOUNT_PREFIX) ? ACCOUNT_PREFIX + entry : entry;

export class ShareEditor {
  private readonly session: Session;
  private readonly item: Item;
  private readonly seen: Access;

  /** `seen` is what the user had on the screen. */
  constructor(session: Session, item: Item, seen: Access) {
    this.session = session;
    this.item = item;
    this.seen = seen;
  }

  /** A first entry ends the inherited access. With `keepsInherited`, the people of the folder above are copied. */
  async add(entries: readonly string[], right: Right, keepsInherited: boolean): Promise<void> {
    await this.requireItem();
    const shown = rightsOf(hasEntries(this.seen.own) ? null : this.seen.parent);
    return this.edit((rights, { parent }) => {
      const inherited = rights.size === 0 && keepsInherited ? peopleOf(parent) : [];
      for (const [entry, kept] of inherited) if (shown.has(entry)) rights.set(entry, kept);
      for (const entry of entries) {
        this.deleteEntry(rights, entry);
        rights.set(entry, right);
      }
    });
  }

  async setRight(entry: string, right: Right): Promise<void> {
    await this.edit((rights) => {
      if (!this.deleteEntry(rights, entry)) throw outdated('that person or group was removed');
      rights.set(entry, right);
    });
    // A group may still let the person edit.
    if (right === 'read') await this.revoke({ write: [unambiguous(entry)] });
  }

  /** The item stays hidden from the folders above, even without its last person. Only `inherit` ends that. */
  async remove(entry: string): Promise<void> {
    const unmatched = await this.revoke({ read: [unambiguous(entry)] });
    if (unmatched.length > 0) await this.requireItem();
  }

  async hide(): Promise<void> {
    await this.requireItem();
    await this.edit((rights) => rights.set(NO_USER, 'read'));
    await completeHiding(this.session, pathOf(this.item, this.item.name));
  }

  /** Removes the item's share, unless that gives access which the user has not seen. */
  inherit(): Promise<void> {
    const confirmed = accessFromAbove(this.seen);
    return this.edit((rights, access) => {
      if (!accessFromAbove(access).every((each) => confirmed.includes(each)))
        throw outdated('the sharing of the folder above has changed');
      rights.clear();
    }, OPENING);
  }

  /** Creates a link, or changes the expiry of `link`. A null lifetime never ends. */
  publish(lifetimeSeconds: number | null, link?: NamedShare): Promise<void> {
    const { session, item } = this;
    const kind = item.name.endsWith('/') || link?.isFolderLink ? 'folder' : 'true';
    return updateShare(session, async () => {
      await this.requireItem();
      const { links } = await readAccess(session, item);
      if (link ? !links.some(({ publicUrl }) => publicUrl === link.publicUrl) : links.length > 0)
        throw outdated(link ? 'the link was removed' : 'a link was created');
      const headers = { 'x-object-public': `${kind}; expires-after=${lifetimeSeconds ?? 'never'}` };
      return { path: pathOf(item, (link ?? item).name), headers };
    });
  }

  /** Also ends the public ACL of an object. */
  async unpublish(name: string): Promise<void> {
    if ((await readAccess(this.session, this.item)).links.length === 0) await this.requireItem();
    await this.revoke({ links: true }, name);
  }

  private revoke(named: Partial<Revocation>, name = this.item.name): Promise<string[]> {
    return revokeAccess(this.session, pathOf(this.item, name), { read: [], write: [], links: false, ...named });
  }

  /** A move takes the shares along, so a revocation at the old name would only seem to work. */
  private async requireItem(): Promise<void> {
    const { account, bucket, name } = this.item;
    const container = new Container(this.session, account, bucket);
    const isFolder = name.endsWith('/');
    if (isFolder && (await container.hasObjects(name))) return;
    const kind = await container.probe(name.replace(/(.)\/$/s, '$1'));
    if (isFolder ? kind !== 'folder' : kind === 'missing')
      throw new ArchipelagoError('not-found', 'this item was moved or deleted, so nothing was changed', {
        hint: 'look for it under “Shared by me”',
      });
  }

  /** Deletes all spellings of the entry, and returns whether there was one. */
  private deleteEntry(rights: Map<string, Right>, entry: string): boolean {
    const keyOf = (each: string) => JSON.stringify(identifyRecipient(this.item.account, each));
    const spellings = [...rights.keys()].filter((each) => keyOf(each) === keyOf(entry));
    for (const each of spellings) rights.delete(each);
    return spellings.length > 0;
  }

  private edit(change: (rights: Map<string, Right>, access: Access) => unknown, more = {}): Promise<void> {
    return updateShare(this.session, async () => {
      const access = await readAccess(this.session, this.item);
      const rights = rightsOf(access.own);
      await change(rights, access);
      const having = (right: Right) => [...rights.keys()].filter((entry) => rights.get(entry) === right);
      const headers = { ...sharingHeader(having('read'), having('write')), ...more };
      return { path: pathOf(this.item, access.own.name), headers, expected: access.own };
    });
  }
}
