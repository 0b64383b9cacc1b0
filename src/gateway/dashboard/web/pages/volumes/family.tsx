/** The family tree of a volume, as nested lists of links: from the image to its clones and their snapshots. */

import type { ComponentChildren } from 'preact';
import type { FamilyMember, FamilyView } from '../../../../../api/admin.ts';
import { quotePadded } from '../../../../../base/portable.ts';
import { formatBytes, formatCount, plural } from '../../../../web/format.ts';
import { type Resource, useResource } from '../../resource.ts';
import { Badge, Button, Card, Icon, Loaded, Name, Page, Time } from '../../ui.ts';
import { canCloneImages, cloneImage } from './creating.tsx';
import { changesFamily, VOLUMES_PARENT, VolumeGone } from './detail.tsx';
import { familyLink, fetchFamily, imageLink, isNotFound, listLink, volumeLink } from './target.ts';

const MAX_MEMBERS = 300;

export function FamilyPage({ id }: { id: string }) {
  const family: Resource<FamilyView> = useResource((signal) => fetchFamily(id, MAX_MEMBERS, signal), [id], {
    // The event of a new clone of the image names no member.
    refreshOn: (event) => changesFamily(id, family.data, event) || /\.(cloned|created|removed)$/.test(event.type),
  });
  if (isNotFound(family.error)) return <VolumeGone id={id} />;
  const { members = [], total, image } = family.data ?? {};
  const name = members.find((member) => member.id === id)?.name ?? 'Volume';
  const shown = members.filter(({ kind }) => kind !== 'removed').length;
  const size = total === undefined ? null : plural(total, 'volume or snapshot', 'volumes and snapshots');
  const description =
    size && `${size}${shown < total! ? `, of which the nearest ${formatCount(shown)} are shown` : ''}.`;
  const clone = image && canCloneImages() && (
    <Button icon="image" onClick={() => cloneImage(image)}>
      Clone image
    </Button>
  );
  return (
    <Page
      title="Family tree"
      parents={[VOLUMES_PARENT, [quotePadded(name), volumeLink(id)]]}
      description={description}
      actions={clone}
    >
      <Loaded resource={family}>
        {(view) => (
          <Card>
            <Tree family={view} />
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

function Tree({ family }: { family: FamilyView }) {
  const { image, omittedAncestors, members } = family;
  const byParent = Map.groupBy(members, ({ depth, parentId }) => (depth === 0 ? null : parentId));
  const branch = (member: FamilyMember): ComponentChildren => {
    const children = byParent.get(member.id) ?? [];
    const hidden = member.children - children.length;
    // A member whose children are all omitted is the center of its own page.
    const isReachable = children.length === 0 && member.kind !== 'removed';
    const target = isReachable ? familyLink(member.id) : listLink({ origin: `id:${member.id}` });
    return item(memberLine(member, family), [...children.map(branch), hidden > 0 && more(hidden, target)]);
  };
  const first = byParent.get(null) ?? [];
  let top: ComponentChildren[] = first.map(branch);
  if (omittedAncestors > 0) {
    const text = plural(omittedAncestors, 'earlier generation');
    const oldest = members.find(({ kind }) => kind !== 'removed')!;
    top = [item(<a href={familyLink(oldest.id)}>{text}</a>, top)];
  }
  if (image !== null) {
    const hidden = family.roots - first.length;
    const line = (
      <>
        <Icon name="image" />
        <Name text={image} href={imageLink(image)} />
        <Badge>Image</Badge>
      </>
    );
    top = [item(line, [...top, hidden > 0 && more(hidden, imageLink(image))])];
  }
  return (
    <div class="family">
      <ul aria-label="Family tree">{top}</ul>
      {family.total === 1 && <p class="muted">Its snapshots and their clones will appear here.</p>}
    </div>
  );
}

function item(line: ComponentChildren, children: ComponentChildren[]) {
  return (
    <li>
      <div class="member">{line}</div>
      {children.some(Boolean) && <ul>{children}</ul>}
    </li>
  );
}

function more(count: number, href: string | undefined) {
  const text = `${formatCount(count)} more`;
  return item(href === undefined ? text : <a href={href}>{text}</a>, []);
}

function memberLine({ id, name, kind, size, owner, createdAt, parentId }: FamilyMember, family: FamilyView) {
  if (kind === 'removed' || name === null)
    return (
      <>
        <Icon name="remove" />
        <span class="muted">Removed (id {id})</span>
      </>
    );
  const role = kind === 'snapshot' ? 'Snapshot' : parentId === null && family.image === null ? 'Volume' : 'Clone';
  return (
    <>
      <span class="muted" role="img" aria-label={kind}>
        <Icon name={kind} />
      </span>
      <Name text={name} href={volumeLink(id)} />
      {id === family.id && <Badge tone="info">This {kind}</Badge>}
      <span class="muted small member-facts">
        {role} · {formatBytes(size)}
        {owner && ` · on ${owner}`} · <Time value={createdAt} />
      </span>
    </>
  );
}
