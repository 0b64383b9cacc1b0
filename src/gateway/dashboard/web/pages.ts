/** The pages of the dashboard, in the order of the navigation. */

import type { FunctionComponent } from 'preact';
import type { OperationId } from '../../../api/admin.ts';
import type { IconName } from '../../web/components/icon.tsx';
import { BucketsPage } from './pages/accounts/buckets.tsx';
import { AccountsPage } from './pages/accounts/list.tsx';
import { BackupsPage } from './pages/backups/list.tsx';
import { EventsPage } from './pages/events.tsx';
import { JobsPage } from './pages/jobs.tsx';
import { NodesPage } from './pages/nodes/page.tsx';
import { OverviewPage } from './pages/overview.tsx';
import { SchedulesPage } from './pages/schedules/list.tsx';
import { SpacePage } from './pages/space.tsx';
import { TokensPage } from './pages/tokens.tsx';
import { TrashPage } from './pages/trash.tsx';
import { VolumePage } from './pages/volumes/detail.tsx';
import { FamilyPage } from './pages/volumes/family.tsx';
import { VolumesPage } from './pages/volumes/list.tsx';

export interface PageEntry {
  /** A segment `:id` becomes a property of the view. */
  path: string;
  view: FunctionComponent<{ id: string }>;
  /** The entry in the navigation, if the page has one. */
  link?: { text: string; icon: IconName };
  /** The page is only for roles that may call this operation. */
  needs?: OperationId;
}

export const PAGES: readonly PageEntry[] = [
  { path: '/', view: OverviewPage, link: { text: 'Overview', icon: 'overview' } },
  { path: '/volumes', view: VolumesPage, link: { text: 'Volumes', icon: 'volume' } },
  { path: '/volumes/:id', view: VolumePage },
  { path: '/volumes/:id/family', view: FamilyPage },
  { path: '/nodes', view: NodesPage, link: { text: 'Nodes', icon: 'node' } },
  { path: '/schedules', view: SchedulesPage, link: { text: 'Schedules', icon: 'schedule' } },
  { path: '/backups', view: BackupsPage, link: { text: 'Backups', icon: 'backup' }, needs: 'listBackups' },
  { path: '/jobs', view: JobsPage, link: { text: 'Jobs', icon: 'job' } },
  { path: '/events', view: EventsPage, link: { text: 'Events', icon: 'event' } },
  { path: '/space', view: SpacePage, link: { text: 'Space', icon: 'space' } },
  { path: '/trash', view: TrashPage, link: { text: 'Trash', icon: 'remove' } },
  { path: '/accounts', view: AccountsPage, link: { text: 'Accounts', icon: 'account' } },
  { path: '/accounts/:id', view: BucketsPage, needs: 'listBuckets' },
  { path: '/tokens', view: TokensPage, link: { text: 'Tokens', icon: 'token' }, needs: 'listTokens' },
];
