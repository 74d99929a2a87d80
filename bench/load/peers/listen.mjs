// The options of a server: `--listen HOST:PORT --data-dir FOLDER`, and `--peer URL` for each server to link to.
// A member of a fleet has `--store URL --bus URL` instead of a folder.
const all = name => process.argv.filter((_, at) => process.argv[at - 1] === name)
const [host, port] = all('--listen')[0].split(':')
export { host }
export const at = Number(port)
export const [folder] = all('--data-dir')
export const peers = all('--peer')
export const [store] = all('--store')
export const [bus] = all('--bus')
