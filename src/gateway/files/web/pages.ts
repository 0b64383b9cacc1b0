/** The pages, in the order of the navigation. */
import type { ComponentType } from 'preact';
import type { IconName } from '../../web/ui.ts';
import { caller, isAdmin } from './api.ts';
import { ImagesPage } from './browse/images.tsx';
import { FilesPage } from './browse/page.tsx';
import { managesAccount, receivesShares } from './rights.ts';
import { SettingsPage } from './settings/page.tsx';
import { SharedByMePage, SharedWithMePage } from './share-lists/pages.tsx';
import { TrashPage } from './trash/page.tsx';

interface PageEntry {
  /** One segment. The page also gets the paths below it. */
  readonly path: string;
  readonly view: ComponentType;
  readonly link?: { readonly text: string; readonly icon: IconName };
  /** Returns false if the page is of no use to this user or key. */
  isAllowed?(): boolean;
}

export const PAGES: readonly PageEntry[] = [
  { path: '/files', view: FilesPage, link: { text: 'Files', icon: 'folder' } },
  {
    path: '/shared-with-me',
    view: SharedWithMePage,
    link: { text: 'Shared with me', icon: 'group' },
    isAllowed: receivesShares,
  },
  {
    path: '/shared-by-me',
    view: SharedByMePage,
    link: { text: 'Shared by me', icon: 'share' },
    isAllowed: managesAccount,
  },
  {
    path: '/images',
    view: ImagesPage,
    link: { text: 'Disk images', icon: 'image' },
    isAllowed: () => isAdmin() && !caller.value?.key.bucket,
  },
  { path: '/trash', view: TrashPage, link: { text: 'Trash', icon: 'remove' }, isAllowed: isAdmin },
  { path: '/settings', view: SettingsPage, link: { text: 'Settings', icon: 'settings' } },
];
