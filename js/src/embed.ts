// Importing this file puts the WebAssembly module into the app's bundle. The slim entry points leave it out.

import gzipInBase64 from './generated/module.js'
import { setEmbeddedModule } from './init.js'

setEmbeddedModule(gzipInBase64)
