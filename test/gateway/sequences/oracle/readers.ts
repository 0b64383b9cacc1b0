/** Only a request that grants access gives a file a new reader, and a successful revocation ends access below. */
import { bucketOf, contains, foldersAbove, targetOf } from '../paths.ts';
import { ANONYMOUS, Violation } from '../steps.ts';
import { isUrlKey, type View } from '../view.ts';
import type { Access, Grant } from './grants.ts';
import type { History } from './history.ts';
import type { Transition } from './transition.ts';

export async function checkNewReaders(transition: Transition, grants: readonly Grant[], history: History) {
  const { step, before, after } = transition;
  for (const [path, { content, readers, writers }] of after.files) {
    const old = before.files.get(path);
    const covering = grants.filter((grant) => grant.covers(path));
    const allowed = covering.flatMap((grant) => grant.readers);
    const isKept = old?.content === content;
    if (isKept) allowed.push(...(await before.grantedReadersOf(path)));
    const isArrival = !isKept || isTarget(transition, path);
    if (isArrival) allowed.push(step.by, ...(await readersOnArrival(transition, path, content, history)));
    // What anonymous clients can read has no reader left to gain by a copy.
    if (isArrival && allowed.includes(ANONYMOUS)) continue;
    const unasked = readers.filter((reader) => !allowed.includes(reader));
    if (unasked.length > 0) throw new Violation('reader', `${path} (${content}) is now read by ${unasked.join(', ')}`);
    if (isArrival) continue;
    const mayWrite = [...old!.writers, ...covering.flatMap((grant) => (grant.mayWrite ? grant.readers : []))];
    const writer = writers.find((each) => !mayWrite.includes(each));
    if (writer !== undefined) throw new Violation('reader', `${path} is now written by ${writer}`);
  }
}

/** What a file has left behind must not open the next file of its name. */
export async function checkVacatedNames({ before, after }: Transition): Promise<void> {
  for (const path of before.files.keys()) {
    if (after.files.has(path)) continue;
    const allowed = await destinationReaders(after, path);
    const unasked = (await after.audienceOf(path)).filter((reader) => !allowed.includes(reader));
    if (unasked.length > 0) throw new Violation('reader', `a new ${path} would be read by ${unasked.join(', ')}`);
  }
}

/** A share that has no effect would take it later, when no one expects it. */
export function checkShare({ step, after }: Transition, [grant]: readonly Grant[]): void {
  if (step.kind !== 'share' || grant === undefined || after.policies.get(bucketOf(step.path))?.effect === 'Deny')
    return;
  for (const [path, { readers }] of after.files) {
    const refused = grant.readers.find((user) => after.users.includes(user) && !readers.includes(user));
    if (refused && grant.covers(path))
      throw new Violation('answer', `${path} is shared, but ${refused} cannot read it`);
  }
}

export async function checkRevocation({ step, isRefused, after }: Transition, revocation: Access | null) {
  for (const [path, { readers, writers }] of after.files) {
    const kept = [...readers, ...writers].find((each) => revocation?.covers(path) && revocation.readers.includes(each));
    if (kept !== undefined) throw new Violation('revocation', `${kept} still has access to ${path}`);
  }
  if (isRefused) return;
  for (const path of step.kind === 'revoke' ? after.shares.keys() : [])
    if (step.kind === 'revoke' && contains(step.path, path) && after.entriesAt(path).includes(step.who))
      throw new Violation('revocation', `the share of ${path} still has ${step.who}`);
  // In S3, an ACL does not change what a policy allows.
  if (step.kind !== 'private-acl' || after.policies.get(step.path)?.path === step.path) return;
  const kept = (await after.audienceOf(step.path)).find((each) => !isUrlKey(each));
  if (kept) throw new Violation('revocation', `${kept} still reads the whole bucket`);
}

/** A file may be replaced by a copy of itself. */
function isTarget({ step, before, after }: Transition, path: string): boolean {
  if (step.kind !== 'copy' && step.kind !== 'move') return false;
  const sources = [...before.files].filter(([name]) => contains(step.from, name));
  return sources.some(
    ([name, { content }]) => targetOf(step, name) === path && content === after.files.get(path)!.content,
  );
}

/** Returns the readers that a content may have under a new name. */
async function readersOnArrival({ step, before }: Transition, path: string, content: string, history: History) {
  const copies = [...before.files].filter(([, file]) => file.content === content);
  const readers: string[] = [];
  for (const [name] of copies) readers.push(...(await before.grantedReadersOf(name)));
  switch (step.kind) {
    case 'upload':
    case 'upload-large':
    case 'upload-static':
      return destinationReaders(before, path);
    case 'upload-beside':
      return (await before.isHidden(step.path)) && before.files.has(step.path)
        ? before.audienceOf(step.path)
        : [...(await destinationReaders(before, path)), ...(await destinationReaders(before, step.path))];
    case 'copy':
    case 'move':
    case 'sync':
      for (const [source] of copies)
        if (contains(step.kind === 'sync' ? step.path : step.from, source) && !(await before.isHidden(source)))
          return [...readers, ...(await destinationReaders(before, path))];
      return readers;
    case 'restore':
    case 'restore-time':
    case 'restore-version': {
      const departures = history.departures.filter((each) => each.content === content);
      readers.push(...departures.flatMap((each) => [...each.readers]));
      // The versions of a file have its present readers. The page says so before it restores any version.
      const isOwnVersion = departures.some(({ isGone, names }) => !isGone && names.at(-1) === path);
      const isCopy = before.files.has(path) || step.kind === 'restore-version';
      const isOpen = departures.some(({ isHidden }) => !isHidden);
      const isConfirmed = step.kind === 'restore-version' && step.via === 'page';
      if (isCopy && (isOwnVersion || isOpen || isConfirmed)) readers.push(...(await destinationReaders(before, path)));
      return readers;
    }
    default:
      return [];
  }
}

/** A share that an earlier file or folder has left at a free name is no part of the destination. */
function destinationReaders(before: View, path: string): Promise<readonly string[]> {
  if (before.files.has(path)) return before.audienceOf(path);
  // A policy names paths, whether or not they exist.
  const named = before.policies.get(bucketOf(path))?.path;
  return before.audienceOf(foldersAbove(path).find((folder) => before.folders.has(folder) || folder === named)!);
}
