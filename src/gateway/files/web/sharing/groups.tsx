/** The groups of the account. */
import { changeGroup, type Group } from '../../../../object-client/groups.ts';
import { formatList } from '../../../web/format.ts';
import {
  Button,
  Card,
  type Column,
  confirmAction,
  Dialog,
  Empty,
  Field,
  FormDialog,
  type FormValues,
  Loaded,
  Name,
  showDialog,
  Table,
  toast,
} from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange, useResource } from '../resource.ts';
import { AddForm, Changes, PersonRow } from './parts.tsx';
import {
  blameName,
  type Directory,
  describeRecipient,
  parseGroupMembers,
  readDirectory,
  resolvePeople,
  sharesByAddress,
} from './recipients.ts';

const memberName = (entry: string) => describeRecipient('', entry).name;

async function addMembers(directory: Directory, group: string, text: string): Promise<void> {
  await changeGroup(client(), group, parseGroupMembers(directory, await resolvePeople(client(), text)), false).catch(
    blameName,
  );
}

const COLUMNS: Column<Group>[] = [
  { header: 'Name', kind: 'main', cell: ({ name }) => <Name text={name} /> },
  { header: 'People', kind: 'text', cell: ({ members }) => formatList(members.map(memberName), 5) || 'No people' },
  {
    header: 'Actions',
    kind: 'actions',
    cell: ({ name }) => (
      <div class="row">
        <Button small label={`Edit ${name}`} onClick={() => showDialog(<GroupDialog name={name} />)}>
          Edit
        </Button>
        <Button small kind="quiet" icon="remove" label={`Delete ${name}`} onClick={() => confirmDeletion(name)} />
      </div>
    ),
  },
];

export function GroupsCard() {
  const groups = useResource(async (signal) => (await readDirectory(client(signal), client().account)).groups, []);
  const create = (
    <Button icon="plus" onClick={() => showDialog(<NewGroupDialog />)}>
      New group
    </Button>
  );
  return (
    <Card
      flush
      title="Groups"
      description="Share with a group, and later change its people in one place."
      actions={create}
    >
      <Loaded resource={groups}>
        {(rows) => (
          <Table
            stacked
            label="Groups"
            columns={COLUMNS}
            rows={rows}
            rowKey={({ name }) => name}
            empty={<Empty icon="group" title="No groups yet" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function NewGroupDialog() {
  const create = async (values: FormValues) => {
    const name = values.name!.trim().toLowerCase();
    const directory = await readDirectory(client(), client().account);
    if (
      [...directory.groups.map((group) => group.name), ...directory.members].some((each) => each.toLowerCase() === name)
    )
      throw new Error(`a group or a member is already called “${name}”. Choose another name`);
    await addMembers(directory, name, values.people!).finally(notifyChange);
    toast(`Created the group “${name}”.`);
  };
  return (
    <FormDialog title="New group" action="Create" onSubmit={create}>
      <Field name="name" label="Name" hint="Letters, digits, dots, hyphens and underscores." maxlength={64} required />
      <Field
        name="people"
        label="People"
        hint={`Their ${sharesByAddress(client()) ? 'e-mail addresses or ' : ''}sharing names, separated by commas.`}
        maxlength={4000}
        required
      />
    </FormDialog>
  );
}

function GroupDialog({ name }: { name: string }) {
  const resource = useResource((signal) => readDirectory(client(signal), client().account), []);
  return (
    <Dialog title={`Group “${name}”`}>
      <Loaded resource={resource}>
        {(directory) => (
          <Changes reload={resource.reload}>
            {(apply) => {
              const members = directory.groups.find((group) => group.name === name)?.members ?? [];
              const add = (text: string) => apply(`Added ${text}.`, () => addMembers(directory, name, text));
              const remove = (entry: string) =>
                apply(`Removed ${memberName(entry)}.`, () => changeGroup(client(), name, [entry], true));
              return (
                <>
                  <AddForm label="Add people" suggestions={directory.members} onAdd={add} />
                  <ul class="access-list" aria-label="People of the group">
                    {members.map((entry) => (
                      <PersonRow key={entry} directory={directory} entry={entry.replace(/^AUTH_/, '')}>
                        <Button
                          small
                          kind="quiet"
                          icon="close"
                          label={`Remove ${memberName(entry)}`}
                          onClick={() => remove(entry)}
                        />
                      </PersonRow>
                    ))}
                  </ul>
                  {members.length === 0 && (
                    <p class="muted">A group without people is deleted. Add a person to keep it.</p>
                  )}
                </>
              );
            }}
          </Changes>
        )}
      </Loaded>
    </Dialog>
  );
}

function confirmDeletion(name: string): void {
  confirmAction({
    title: `Delete the group “${name}”?`,
    body: <p>Its people lose what you have shared with the group.</p>,
    action: 'Delete',
    danger: true,
    async run() {
      await changeGroup(client(), name, [], true).finally(notifyChange);
      toast(`Deleted the group “${name}”.`);
    },
  });
}
