/** The components from which the dashboard's pages are built. */
export * from '../../web/ui.ts';
export * from './components/load-charts.tsx';
export { Name, StrongName } from './components/names.tsx';
