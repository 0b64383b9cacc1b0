/**
 * The requests that precede a copy or a move. The object index keeps hidden content hidden by itself, object by object.
 * The client adds what needs the whole transfer: it asks before the first object, and gives a new folder one share.
 * A gateway of version 0.7.0 hides only on request, so each file that the gateway reports is sent with that request.
 */
import type { Container, Headers } from '../container.ts';
import { EXPOSING, type Rename } from '../exposure.ts';
import { type ArrivalCheck, findGains, type Gain, HIDING, NewReadersError } from '../readers.ts';
import { expectStatus } from '../responses.ts';
import { cliOnly } from '../wording.ts';

export interface ArrivalOptions {
  readonly isMove?: boolean;
  /** The user has confirmed that hidden objects may gain readers. */
  readonly exposes?: boolean;
  /** The user has seen the readers of the folder with this prefix. Any further reader needs consent. */
  readonly shownFolder?: string | undefined;
  /** The user has agreed to the readers of a `NewReadersError`. */
  readonly acceptsReaders?: boolean | undefined;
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

/** Must precede the first object. Returns the headers for the request that stores each new name. */
export async function prepareArrivals(transfer: Transfer, options: ArrivalOptions): Promise<(name: string) => Headers> {
  const { from, to, renames, isMarker } = transfer;
  const { exposes, shownFolder, acceptsReaders, isMove } = options;
  const isLocal = from.container.account === to.container.account;
  const hides = isLocal && !isMove && !exposes;
  const check: ArrivalCheck = {
    action: isMove ? 'move' : 'copy',
    folder: shownFolder ?? to.name.replace(/[^/]*$/, ''),
    ...(isLocal && { bucket: from.container.name }),
  };
  const arrivals = renames.map(([name, newName]) => [isLocal ? name : null, newName] as const);
  const find = async () => {
    const gains = hides || shownFolder !== undefined ? await findGains(to.container, check, arrivals) : [];
    const open = gains.filter(({ hasNewReaders, canHide }) => hasNewReaders && !canHide);
    const unasked = open.filter(({ isHidden }) => (isHidden ? !exposes : shownFolder !== undefined));
    if (unasked.length > 0 && !acceptsReaders) throw new NewReadersError(to.container, unasked, REFUSAL_HINT);
    // As in a move, a share within the source keeps hiding its part, even if the destination has no readers yet.
    const isDue = ({ hasNewReaders, hiddenBy = '' }: Gain) => hasNewReaders || hiddenBy.startsWith(from.name);
    return { unasked, hidden: gains.filter((gain) => hides && gain.canHide && isDue(gain)) };
  };
  const first = await find();
  const { unasked, hidden } = (await hideFolders(transfer, first.hidden)) ? await find() : first;
  const headers = new Map<string, Headers>(
    unasked.flatMap(({ name, isHidden }) => (isHidden ? [[name, EXPOSING]] : [])),
  );
  // A share at the marker of a folder with content would hide that content too.
  for (const gain of hidden) if (!isMarker(gain.from!)) headers.set(gain.name, HIDING);
  return (name) => (exposes ? EXPOSING : (headers.get(name) ?? {}));
}

const REFUSAL_HINT = [
  'nothing was copied: no share can keep them hidden there',
  cliOnly('pass --expose to copy anyway'),
];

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
