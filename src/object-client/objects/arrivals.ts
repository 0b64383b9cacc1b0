/**
 * Keeps the copies of hidden objects hidden, and reports the other readers that a copy or a move would add.
 *
 * An **arrival** is an object under its new name, and a **gain** the gateway's report of the readers that it would get.
 * An object is **hidden** if a share withholds it from readers of the folders above it.
 *
 * Without `keepsHidden`, gains only cause warnings. With it:
 * 1. A hidden object that no share can hide at its new name refuses the whole command, unless the user has agreed.
 * 2. The new name of a hidden folder gets one hiding share, if that name is unused.
 * 3. Each file that would still be exposed gets its share in the request that copies it.
 *
 * Invariant: with `keepsHidden`, a hiding share exists before its object or from the same step, and hides no other
 * object.
 */
import { plural } from '../../base/portable.ts';
import type { Container } from '../container.ts';
import type { Rename } from '../exposure.ts';
import { warningFor } from '../failures.ts';
import {
  type ArrivalCheck,
  describeLeftovers,
  findGains,
  type Gain,
  HIDING,
  listNames,
  NewReadersError,
} from '../readers.ts';
import { expectStatus } from '../responses.ts';
import { cliOnly } from '../wording.ts';

export interface ArrivalOptions {
  readonly isMove?: boolean;
  /** The copy of a hidden object stays hidden, or is refused. */
  readonly keepsHidden?: boolean;
  /** The user has seen the readers of the folder with this prefix. Any further reader needs consent. */
  readonly shownFolder?: string | undefined;
  /** The user has agreed to the readers of a `NewReadersError`. */
  readonly acceptsReaders?: boolean | undefined;
  onWarning?(message: string): void;
}

/** The name has no final slash. */
interface Root {
  readonly container: Container;
  readonly name: string;
}

interface Transfer {
  readonly from: Root;
  readonly to: Root;
  readonly renames: readonly Rename[];
  isMarker(name: string): boolean;
}

/** Must precede the first object. Returns the new names that the request of their copy must hide. */
export async function prepareArrivals(transfer: Transfer, options: ArrivalOptions): Promise<Set<string>> {
  const { from, to, renames, isMarker } = transfer;
  const { keepsHidden, shownFolder, acceptsReaders, isMove } = options;
  const isLocal = from.container.account === to.container.account;
  const check: ArrivalCheck = {
    action: isMove ? 'move' : 'copy',
    folder: shownFolder ?? to.name.replace(/[^/]*$/, ''),
    ...(isLocal && { bucket: from.container.name }),
  };
  const arrivals = renames.map(([name, newName]) => [isLocal ? name : null, newName] as const);
  const find = () => findGains(to.container, check, arrivals);
  if (!keepsHidden) {
    const report = async () => warningsOf(to.container, await find());
    for (const warning of await report().catch((error) => [warningFor('who gets access')(error)]))
      options.onWarning?.(warning);
    return new Set();
  }
  const findAccepted = async () => {
    const gains = await find();
    const open = gains.filter(({ hasNewReaders, canHide }) => hasNewReaders && !canHide);
    const refused = acceptsReaders ? [] : open.filter(({ isHidden }) => isHidden || shownFolder !== undefined);
    if (refused.length === 0) return gains;
    const hint = [
      'nothing was copied: no share can keep them hidden there',
      cliOnly('omit --keep-hidden to copy anyway'),
    ];
    throw new NewReadersError(to.container, refused, hint);
  };
  const gains = await findAccepted();
  const others = gains.filter(({ canHide }) => !canHide);
  for (const warning of warningsOf(to.container, others)) options.onWarning?.(warning);
  const hidden = gains.filter((gain) => needsHiding(from, gain));
  const hasChanged = await hideFolders(transfer, hidden);
  const files = (hasChanged ? await findAccepted() : gains).filter((gain) => needsHiding(from, gain));
  // A share at the marker of a folder with content would hide that content too.
  return new Set(files.flatMap((gain) => (isMarker(gain.from!) ? [] : gain.name)));
}

/** As in a move, a share within the source keeps hiding its part, even if the destination has no readers yet. */
const needsHiding = (from: Root, { canHide, hasNewReaders, hiddenBy = '' }: Gain): boolean =>
  canHide && (hasNewReaders || hiddenBy.startsWith(from.name));

/** One share for a new folder spares one for each of its files. Returns whether any was set. */
async function hideFolders({ from, to, isMarker }: Transfer, gains: readonly Gain[]): Promise<boolean> {
  const folders = new Set<string>();
  for (const { from: source, name, hiddenBy = '' } of gains) {
    if (source === hiddenBy && !isMarker(source)) continue;
    // Both names end with the part below the hidden folder.
    const rest = source!.slice(Math.max(hiddenBy.length, from.name === '' ? 0 : from.name.length + 1));
    if (rest !== '' || isMarker(source!)) folders.add(name.slice(0, name.length - rest.length));
  }
  const { container } = to;
  let hasChanged = false;
  for (const folder of folders) {
    const isOccupied = async () =>
      (await container.hasObjects(folder.replace(/\/?$/, '/'))) ||
      (await container.probe(folder.replace(/(.)\/$/s, '$1'))) !== 'missing';
    if (folder === '' || (await isOccupied())) continue;
    const headers = { ...HIDING, 'x-if-sharing': 'read=' };
    const resource = [container.account, container.name, folder];
    const response = await container.session.send({ method: 'POST', resource, query: { update: '' }, headers });
    // After a lost response, the refusal may be due to this very share.
    expectStatus(container.path(folder), response, 202, 412);
    hasChanged = true;
  }
  return hasChanged;
}

function warningsOf(target: Container, gains: readonly Gain[]): string[] {
  const exposed = gains.filter(({ isHidden, hasNewReaders }) => isHidden && hasNewReaders);
  const hiddenWarning =
    `${plural(exposed.length, 'copy', 'copies')} of hidden objects can be read by more users: ` +
    `${listNames(target, exposed)}; --keep-hidden keeps such copies hidden`;
  return [exposed.length > 0 ? hiddenWarning : null, describeLeftovers(target, gains)].filter((each) => each !== null);
}
