/** The share dialog: who reaches a file or a folder, and the controls that change it. */
import { useSignal } from '@preact/signals';
import type { ReaderList } from '../../../../base/portable.ts';
import { formatList, plainText } from '../../../web/format.ts';
import { Button, Checkbox, Dialog, Field, Loaded, Menu, Notice, StrongName, showDialog } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { displayName, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { managesAccount } from '../rights.ts';
import {
  type Access,
  accessFromAbove,
  asFolder,
  hasEntries,
  type NamedShare,
  peopleOf,
  type Right,
  ShareEditor,
} from './access.ts';
import { describeExpiry, Links } from './links.tsx';
import { AccessRow, AddForm, type Apply, Changes, PersonRow, RIGHTS } from './parts.tsx';
import {
  blameName,
  type Directory,
  describeRecipient,
  parseRecipients,
  readDirectory,
  resolvePeople,
} from './recipients.ts';
import { describeWiderAccess, readShownAccess } from './shown-access.ts';

export const canShare = ({ account, bucket, name }: Place): boolean =>
  managesAccount() && account === client().account && bucket !== SNAPSHOTS && name !== '';

export const showShareDialog = (place: Place): void => showDialog(<ShareDialog place={place} />);

function ShareDialog({ place }: { place: Place }) {
  const resource = useResource((signal) => {
    const session = client(signal);
    return Promise.all([readShownAccess(session, place), readDirectory(session, place.account)]);
  }, []);
  return (
    <Dialog wide title={`Share “${displayName(place)}”`}>
      <Loaded resource={resource}>
        {([{ stored, access, list, warnings }, directory]) => (
          <Changes reload={resource.reload}>
            {(apply) => {
              const editor = new ShareEditor(client(), place, stored);
              const parts = { place, access, list, directory, editor, apply };
              const endPublic = () => apply('Ended the public access.', () => editor.unpublish(place.name));
              return (
                <>
                  <AddPeople {...parts} />
                  <People {...parts} />
                  {hasEntries(access.own) ? <OwnShareNotice {...parts} /> : <Inherited {...parts} />}
                  <section>
                    <h3>Link</h3>
                    <Links links={access.links} editor={editor} apply={apply} />
                  </section>
                  {access.inner.length > 0 && (
                    <Notice>
                      Some items inside have people or links of their own. Removing a person here also removes them
                      there, but adding one does not add them:{' '}
                      {plainText(formatList(access.inner.map(({ name }) => name.slice(place.name.length))))}.
                    </Notice>
                  )}
                  {list?.readers.some(({ cause }) => cause === 'object-acl') && (
                    <Notice
                      tone="warning"
                      action={
                        <Button small onClick={endPublic}>
                          End public access
                        </Button>
                      }
                    >
                      An S3 client has made this file public, so anyone who knows its name can download it.
                    </Notice>
                  )}
                  {warnings.length > 0 && <Notice tone="warning">{plainText(warnings.join(' '))}</Notice>}
                </>
              );
            }}
          </Changes>
        )}
      </Loaded>
    </Dialog>
  );
}

interface PartProps {
  place: Place;
  access: Access;
  list: ReaderList | null;
  directory: Directory;
  editor: ShareEditor;
  apply: Apply;
}

const folderName = ({ name }: NamedShare) => plainText(asFolder(name).slice(0, -1) || '/');

function AddPeople({ access, directory, editor, apply }: PartProps) {
  const right = useSignal<Right>('read');
  const keepsInherited = useSignal(true);
  const add = (text: string) => {
    const choices = [right.value, keepsInherited.value] as const;
    return apply(`Shared with ${text}.`, async () =>
      editor.add(parseRecipients(directory, await resolvePeople(client(), text)), ...choices).catch(blameName),
    );
  };
  const { own, parent } = access;
  return (
    <>
      <AddForm
        label="Add people or groups"
        suggestions={[...directory.groups.map(({ name }) => name), ...directory.members]}
        onAdd={add}
      >
        <Field
          bare
          label="Access of new people"
          options={Object.entries(RIGHTS)}
          value={right.value}
          onChange={(value) => {
            right.value = value as Right;
          }}
        />
      </AddForm>
      {!hasEntries(own) && peopleOf(parent).length > 0 && (
        <Checkbox
          label={`Keep the people of “${folderName(parent!)}”`}
          hint="Adding a person gives this item a list of its own, which no longer follows that folder."
          checked={keepsInherited.value}
          onChange={() => {
            keepsInherited.value = !keepsInherited.value;
          }}
        />
      )}
    </>
  );
}

function People({ access, list, directory, editor, apply }: PartProps) {
  const change = (entry: string, right: Right | null, result: string) =>
    apply(result, () => (right === null ? editor.remove(entry) : editor.setRight(entry, right)));
  const row = ([entry, right]: [string, Right]) => {
    const { name } = describeRecipient(directory.account, entry);
    const choices = (['read', 'write'] as const).map((each) => ({
      text: RIGHTS[each],
      onClick: () => change(entry, each, `Changed the access of ${name}.`),
    }));
    return (
      <PersonRow key={entry} directory={directory} entry={entry} warning={describeWiderAccess(list, entry)}>
        <Menu small label={`${RIGHTS[right]}: ${name}`} items={choices}>
          {RIGHTS[right]}
        </Menu>
        <Button
          small
          kind="quiet"
          icon="close"
          label={`Remove ${name}`}
          onClick={() => change(entry, null, `Removed ${name}.`)}
        />
      </PersonRow>
    );
  };
  return (
    <section>
      <h3>People with access</h3>
      <ul class="access-list" aria-label="People with access">
        <AccessRow icon="account" title="You" note="And any other admin of your account" />
        {peopleOf(access.own).map(row)}
      </ul>
    </section>
  );
}

function Inherited({ place, access, list, directory, editor, apply }: PartProps) {
  const { parent, linkedFolders } = access;
  if (accessFromAbove(access).length === 0) return null;
  const open = (folder: NamedShare) => () => showShareDialog({ ...place, name: asFolder(folder.name) });
  const source = parent ?? linkedFolders[0]!;
  return (
    <section>
      <div class="row spread">
        <h3>Inherited from “{folderName(source)}”</h3>
        <div class="row">
          <Button small onClick={open(source)}>
            Manage that folder
          </Button>
          <Button small onClick={() => apply('Ended the inherited access.', () => editor.hide())}>
            Hide from them
          </Button>
        </div>
      </div>
      <ul class="access-list" aria-label="Inherited access">
        {peopleOf(parent).map(([entry, right]) => (
          <PersonRow key={entry} directory={directory} entry={entry} warning={describeWiderAccess(list, entry)}>
            <span class="muted">{RIGHTS[right]}</span>
          </PersonRow>
        ))}
        {linkedFolders.map((folder) => (
          <AccessRow
            key={folder.name}
            icon="link"
            title={`Anyone with the link to “${folderName(folder)}”`}
            note={`${describeExpiry(folder)}. Adding people here hides this item from that link.`}
          >
            <span class="muted">{RIGHTS.read}</span>
          </AccessRow>
        ))}
      </ul>
    </section>
  );
}

function OwnShareNotice({ place, access, editor, apply }: PartProps) {
  // A refresh must not change what the user is about to confirm.
  const pending = useSignal<Pick<PartProps, 'access' | 'editor'> | null>(null);
  const inherit = async () => {
    const confirmed = pending.value?.editor ?? editor;
    await apply('It now has the access of its folder.', () => confirmed.inherit());
    pending.value = null;
  };
  const toggle = () => {
    pending.value = pending.value ? null : { access, editor };
  };
  const shown = pending.value?.access ?? access;
  if (accessFromAbove(shown).length === 0)
    return (
      peopleOf(access.own).length === 0 && (
        <Notice
          action={
            <Button small onClick={inherit}>
              Stop hiding
            </Button>
          }
        >
          This item stays hidden if you share a folder above it.
        </Notice>
      )
    );
  const { parent, linkedFolders } = shown;
  const audience = [
    ...peopleOf(parent).map(
      ([entry, right]) => `${describeRecipient(place.account, entry).name} (${RIGHTS[right].toLowerCase()})`,
    ),
    ...linkedFolders.map((folder) => `anyone with the link to “${folderName(folder)}”`),
  ];
  return (
    <Notice tone={pending.value ? 'warning' : 'info'}>
      <div class="stack">
        <p aria-live="polite">
          {pending.value ? (
            <>
              This removes the list above, and opens <StrongName text={displayName(place)} /> to{' '}
              {formatList(audience, audience.length)}.
            </>
          ) : (
            `The people and links of “${folderName(parent ?? linkedFolders[0]!)}” do not apply here. ` +
            'Only the list above does.'
          )}
        </p>
        <div class="row">
          <Button small onClick={toggle}>
            {pending.value ? 'Cancel, and keep the list above' : 'Use the folder’s access…'}
          </Button>
          {pending.value && (
            <Button small kind="danger" onClick={inherit}>
              Give them access
            </Button>
          )}
        </div>
      </div>
    </Notice>
  );
}
