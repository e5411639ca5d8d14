import { withQuorate } from 'quorate/next';

export default withQuorate({ cacheComponents: true }, import.meta.resolve('./store.mjs'));
