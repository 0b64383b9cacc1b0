/** Performs moves, copies and renames. An item replaces a file, or gains readers, only after the user has agreed. */
import { ArchipelagoError } from '../../../../base/portable.ts';
import { Container } from '../../../../object-client/container.ts';
import { ignoreCodes } from '../../../../object-client/failures.ts';
import type { Revisions } from '../../../../object-client/objects/change.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { NewReadersError } from '../../../../object-client/readers.ts';
import { amendError, gatewayCodeOf } from '../../../../object-client/responses.ts';
import { plainText, plural } from '../../../web/format.ts';
import { confirmAction, describeError, ErrorText, toast } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { keepParents, type Step, transferItem } from '../changes.ts';
import { isTaken } from '../names.ts';
import type { Place } from '../places.ts';
import { reportEndedLinks } from '../sharing/folder-links.ts';
import { labelText } from '../sharing/labels.ts';
import { askAboutReaders } from '../sharing/readers.tsx';
import { describeItems, runTask } from '../tasks.tsx';
import { explainFailure, refuseTwins } from './transfer-problems.ts';

export interface Transfer {
  readonly verb: keyof typeof VERBS;
  readonly folder: Place;
  readonly steps: readonly Step[];
  /** The prefix of the folder whose readers the user has seen. The default is the destination. */
  readonly shownFolder?: string;
}

const VERBS = { Move: ['Moving', 'Moved'], Copy: ['Copying', 'Copied'], Rename: ['Renaming', 'Renamed'] } as const;

/** Stops at the first failure, and offers to continue from there. Never rejects. */
export async function runTransfer(transfer: Transfer): Promise<void> {
  const { verb, folder, steps, shownFolder = folder.name } = transfer;
  const entries = steps.map(({ entry }) => entry);
  const items = describeItems(entries);
  const notices = new Set<string>();
  const onNotice = (message: string, plainMessage = message) => notices.add(plainMessage);
  const perform = async (session: Session, onProgress: (done: number, total: number) => void) => {
    if (verb === 'Move') await keepParents(session, entries);
    for (const [index, step] of steps.entries()) {
      const { entry, name, isDone } = step;
      if (isDone) continue;
      const { isFolder } = entry;
      const options = { isMove: verb !== 'Copy', shownFolder, onNotice, ...(steps.length === 1 && { onProgress }) };
      if (isFolder) await refuseTwins(session, entry, { ...folder, name: `${folder.name}${name}/` });
      const attempt = () => transferItem(session, folder, step, options);
      await attempt().catch(async (error) => {
        // A node may have moved a file just before it failed. A folder still needs its last steps.
        const isLost = error instanceof ArchipelagoError && error.code === 'timeout';
        if (!isLost || !(await isTaken(session, folder, name))) throw error;
        if (isFolder) await attempt().catch(ignoreCodes('not-found'));
      });
      step.isDone = true;
      onProgress(index + 1, steps.length);
    }
  };
  try {
    const run = () => runTask(`${VERBS[verb][0]} ${items}`, perform);
    const endedLinks = verb === 'Move' ? await reportEndedLinks(client(), entries, run) : await run().then(() => '');
    const destination = verb === 'Rename' ? `“${steps[0]!.name}”` : describeItems([folder]);
    toast([`${VERBS[verb][1]} ${items} to ${destination}.${endedLinks}`, ...notices].join(' '));
  } catch (error) {
    await offerToContinue(transfer, error);
  }
}

/** Returns the files in the destination that a step could replace. */
export async function listReplaceable(folder: Place, { entry: { isFolder }, name }: Step): Promise<Revisions> {
  const container = new Container(client(), folder.account, folder.bucket);
  return container.listRevisions(`${folder.name}${name}${isFolder ? '/' : ''}`, isFolder);
}

function describeReaders(item: Place, folder: Place): string {
  const readers = `people who can read ${describeItems([folder])}`;
  return item.account === folder.account ? readers : `${readers} in the account ${labelText(folder.account)}`;
}

async function offerToContinue(transfer: Transfer, error: unknown): Promise<void> {
  const remaining = transfer.steps.filter(({ isDone }) => !isDone);
  const step = remaining[0]!;
  const item = describeItems([step.entry]);
  const rest = transfer.steps.length > 1 ? ` Not done yet: ${plural(remaining.length, 'item')}.` : '';
  const continueWith = (consent: Partial<Step>) => () => {
    Object.assign(step, consent);
    void runTransfer(transfer);
  };
  const isConflict = error instanceof ArchipelagoError && error.code === 'exists';
  // Without that list, the toast reports the conflict and offers another attempt.
  const replaces = isConflict ? await listReplaceable(transfer.folder, step).catch(() => null) : null;
  if (error instanceof NewReadersError) {
    const run = (acceptsReaders: boolean) => continueWith({ acceptsReaders })();
    const folder = { ...transfer.folder, name: transfer.shownFolder ?? transfer.folder.name };
    askAboutReaders({ folder, gains: error.gains, action: transfer.verb, run });
  } else if (gatewayCodeOf(error) === 'move-exposes' && !step.exposes)
    confirmAction({
      title: `Let more people read ${item}?`,
      body: (
        <p>
          {step.entry.isFolder ? 'Some of it' : 'It'} is hidden from{' '}
          {plainText(describeReaders(step.entry, transfer.folder))}. They would get access.{rest}
        </p>
      ),
      action: `${transfer.verb} anyway`,
      danger: true,
      run: continueWith({ exposes: true }),
    });
  else if (isConflict && replaces?.size)
    confirmAction({
      title: 'Replace files in the destination?',
      body: (
        <p>
          <ErrorText error={amendError(error, 'exists', [])} />
          {step.entry.isFolder && ' All files with the same names would be replaced.'}
          {rest}
        </p>
      ),
      action: 'Replace',
      danger: true,
      run: continueWith({ replaces }),
    });
  else {
    const { text, canContinue } = explainFailure(`${transfer.verb.toLowerCase()} ${item}`, error);
    const action = canContinue ? { text: 'Continue', onClick: continueWith({}) } : undefined;
    toast(`${text ?? describeError(error)}${rest}`, 'danger', action);
  }
}
