/** Shows who can read a folder, and asks before files get further readers. */
import { type Gain, NewReadersError } from '../../../../object-client/readers.ts';
import { formatList, plainText, plural } from '../../../web/format.ts';
import { Field, FormDialog, type FormValues, Icon, showDialog } from '../../../web/ui.ts';
import { client, isAdmin, isRestrictedKey } from '../api.ts';
import { endLeftovers } from '../changes.ts';
import { ignoreRefusal } from '../errors.ts';
import { displayName, keyOf, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { labelText } from './labels.ts';
import { describeDenials, describeOtherAccess, isBySharing, nameReaders, readReaders } from './other-access.ts';
import { describeRecipient } from './recipients.ts';

const MAX_NAMED = 5;

function listReaders(account: string, { entries, hasLink }: { entries: string[]; hasLink: boolean }): string[] {
  const nameOf = (entry: string) => {
    const { kind, name } = describeRecipient(account, entry);
    return kind === 'group' ? `the group ${name}` : kind === 'all' ? name.toLowerCase() : name;
  };
  return [...(hasLink ? ['anyone with the link'] : []), ...entries.map(nameOf)];
}

/** Returns null if the user may not see the shares. */
async function readFolder(folder: Place, signal: AbortSignal) {
  if (!isAdmin(folder.account) || isRestrictedKey()) return null;
  return { list: await readReaders(client(signal), folder) };
}

/** It never calls a folder private before it knows. */
export function FolderReaders({ folder }: { folder: Place }) {
  const isFolder = folder.bucket !== '' && folder.bucket !== SNAPSHOTS;
  const { data, error } = useResource(
    async (signal) => (isFolder ? readFolder(folder, signal).catch(ignoreRefusal) : null),
    [keyOf(folder)],
  );
  if (!isFolder) return null;
  const line = (icon: 'link' | 'group' | 'account' | 'warning', isOpen: boolean, text: string) => (
    <span class={isOpen ? 'readers open' : 'readers'}>
      <Icon name={icon} />
      <span>{plainText(text)}</span>
    </span>
  );
  if (error !== null) return line('warning', true, 'The readers of this folder could not be loaded.');
  if (data === undefined) return line('account', false, 'Checking who can read files here…');
  if (data === null) {
    const owner = labelText(folder.account);
    return isAdmin(folder.account)
      ? line('group', false, 'Your key cannot show who else can read files here.')
      : line('group', true, `Files here belong to ${owner}, and can be read by everyone that they share them with.`);
  }
  const { list } = data;
  const viewers = list?.readers.filter((reader) => isBySharing(reader) && reader.rights.includes('read')) ?? [];
  const hasLink = viewers.some(({ kind }) => kind === 'link');
  const names = nameReaders(viewers.toSorted((a, b) => Number(b.kind === 'link') - Number(a.kind === 'link')));
  const sentences = [
    ...(names.length > 0 ? [`Files here can be read by ${formatList(names, MAX_NAMED)}.`] : []),
    ...describeOtherAccess(list),
    ...describeDenials(list),
  ];
  if (sentences.length > 0)
    return line(list === null ? 'warning' : hasLink ? 'link' : 'group', true, sentences.join(' '));
  const state = list!.sharedBy === null ? 'Not shared' : 'Hidden from the folders above';
  return line('account', false, `${state}. Only this account can read new files here.`);
}

interface ReaderQuestion {
  /** The folder whose readers the user has seen. */
  readonly folder: Place;
  readonly gains: readonly Gain[];
  /** The text of the button: a verb. */
  readonly action: string;
  /** Without consent, the earlier shares have ended, and the action must check its readers again. */
  run(acceptsReaders: boolean): unknown;
}

/** Runs an action that may throw `NewReadersError`, and repeats it after the user has answered. */
export async function withConsent(
  { folder, action }: Pick<ReaderQuestion, 'folder' | 'action'>,
  work: (acceptsReaders: boolean) => Promise<void>,
): Promise<void> {
  const run = (acceptsReaders: boolean) =>
    work(acceptsReaders).catch((error) => {
      if (!(error instanceof NewReadersError)) throw error;
      askAboutReaders({ folder, action, gains: error.gains, run });
    });
  await run(false);
}

export const askAboutReaders = (question: ReaderQuestion): void => showDialog(<ReadersDialog {...question} />);

function ReadersDialog({ folder, gains, action, run }: ReaderQuestion) {
  const nameOf = (name: string) => `“${displayName({ ...folder, name })}”`;
  const paths = [...new Set(gains.flatMap(({ paths = [] }) => paths))].map(nameOf);
  const readers = listReaders(folder.account, {
    entries: [...new Set(gains.flatMap(({ entries = [] }) => entries))],
    hasLink: gains.some(({ hasLink }) => hasLink),
  });
  if (gains.some(({ isOpenBucket }) => isOpenBucket)) readers.push('everyone who can read the whole bucket');
  const items = gains.length === 1 ? nameOf(gains[0]!.name) : plural(gains.length, 'item');
  const isLeftover = gains.every((gain) => gain.isLeftover);
  const canEnd = isLeftover && !gains.some(({ hasLink }) => hasLink);
  const wider = `${formatList(paths) || 'A part of the destination'} ${paths.length > 1 ? 'have' : 'has'} more readers`;
  const cause = isLeftover
    ? `${formatList(paths)} ${paths.length === 1 ? 'is' : 'are'} still shared from earlier.`
    : gains.some(({ isHidden }) => isHidden)
      ? 'What is hidden now cannot stay hidden there.'
      : `${wider} than ${nameOf(folder.name)}.`;
  const submit = async ({ choice }: FormValues) => {
    if (choice === 'end') await endLeftovers(client(), folder, gains);
    await run(choice !== 'end');
  };
  return (
    <FormDialog
      title={`Let more people read ${items}?`}
      action={canEnd ? action : `${action} anyway`}
      danger={!canEnd}
      onSubmit={submit}
    >
      <p>{plainText(`${cause} This would give access to ${formatList(readers, MAX_NAMED) || 'more people'}.`)}</p>
      {canEnd && (
        <Field
          label="What should happen?"
          name="choice"
          options={[
            ['end', 'End the earlier sharing'],
            ['accept', 'Give them access'],
          ]}
        />
      )}
    </FormDialog>
  );
}
