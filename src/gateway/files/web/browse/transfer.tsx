/** Performs moves, copies and renames. An item replaces a file, or gains readers, only after the user has agreed. */
import { ArchipelagoError } from '../../../../base/portable.ts';
import { ignoreCodes } from '../../../../object-client/failures.ts';
import { copyObjects } from '../../../../object-client/objects/change.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { gatewayCodeOf } from '../../../../object-client/responses.ts';
import { plural } from '../../../web/format.ts';
import { confirmAction, describeError, ErrorText, toast } from '../../../web/ui.ts';
import { type Entry, locationOf, type Place } from '../places.ts';
import { isTaken } from './names.ts';
import { describeItems, runTask } from './tasks.tsx';

export interface Step {
  readonly entry: Entry;
  /** The name in the destination. */
  readonly name: string;
  replaces?: boolean;
  exposes?: boolean;
  isDone?: boolean;
}

export interface Transfer {
  readonly verb: keyof typeof VERBS;
  readonly folder: Place;
  readonly steps: readonly Step[];
}

const VERBS = { Move: ['Moving', 'Moved'], Copy: ['Copying', 'Copied'], Rename: ['Renaming', 'Renamed'] } as const;

/** Stops at the first failure, and offers to continue from there. Never rejects. */
export async function runTransfer(transfer: Transfer): Promise<void> {
  const { verb, folder, steps } = transfer;
  const items = describeItems(steps.map(({ entry }) => entry));
  const notices = new Set<string>();
  const onNotice = (notice: string) => notices.add(notice.replace(/; see `.*`/, ''));
  const perform = async (session: Session, onProgress: (done: number, total: number) => void) => {
    for (const [index, step] of steps.entries()) {
      const { entry, name, replaces, exposes = false, isDone } = step;
      if (isDone) continue;
      const { isFolder } = entry;
      const to = { account: folder.account, container: folder.bucket, name: folder.name + name, isFolder };
      const options = { isMove: verb !== 'Copy', isRecursive: isFolder, keepsExisting: !replaces, exposes, onNotice };
      const attempt = () =>
        copyObjects(session, locationOf(entry), to, { ...options, ...(steps.length === 1 && { onProgress }) });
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
    await runTask(`${VERBS[verb][0]} ${items}`, perform);
    const destination = verb === 'Rename' ? `“${steps[0]!.name}”` : describeItems([folder]);
    toast([`${VERBS[verb][1]} ${items} to ${destination}.`, ...notices].join(' '));
  } catch (error) {
    offerToContinue(transfer, error);
  }
}

function offerToContinue(transfer: Transfer, error: unknown): void {
  const remaining = transfer.steps.filter(({ isDone }) => !isDone);
  const step = remaining[0]!;
  const item = describeItems([step.entry]);
  const rest = transfer.steps.length > 1 ? ` Not done yet: ${plural(remaining.length, 'item')}.` : '';
  const continueWith = (consent: Partial<Step>) => () => {
    Object.assign(step, consent);
    void runTransfer(transfer);
  };
  if (gatewayCodeOf(error) === 'move-exposes' && !step.exposes)
    confirmAction({
      title: `Let more people read ${item}?`,
      body: <p>Some of it is hidden from people who can read the destination. They would get access.{rest}</p>,
      action: `${transfer.verb} anyway`,
      danger: true,
      run: continueWith({ exposes: true }),
    });
  else if (error instanceof ArchipelagoError && error.code === 'exists' && !step.replaces)
    confirmAction({
      title: 'Replace files in the destination?',
      body: (
        <p>
          <ErrorText error={new ArchipelagoError('exists', error.message)} />
          {step.entry.isFolder && ' All files with the same names would be replaced.'}
          {rest}
        </p>
      ),
      action: 'Replace',
      danger: true,
      run: continueWith({ replaces: true }),
    });
  else toast(`${describeError(error)}${rest}`, 'danger', { text: 'Continue', onClick: continueWith({}) });
}
