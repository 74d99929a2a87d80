//! [`Registry`]: the set of paired devices. A change takes effect only once it is on disk.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crdt::internal::sorted::SortedMap;
use sync_daemon_engine::neighbours::Neighbours;

use super::PairError;
use super::device::Device;
use super::key::{DeviceId, DeviceKey};
use super::record::Record;
use super::saved::{Content, Saved};

const MAX_DEVICES: usize = 1_000;
/// How much of an id names a device.
const MIN_PREFIX: usize = 4;

type Paired = SortedMap<DeviceId, Arc<Device>>;

pub(super) struct Registry {
    /// Changes take turns with this lock.
    saved: tokio::sync::Mutex<Saved>,
    devices: Mutex<Paired>,
    id: OnceLock<DeviceId>,
    neighbours: Neighbours,
}

impl Registry {
    pub(super) fn new(saved: Saved, neighbours: Neighbours) -> Self {
        let records = saved.content().into_iter().flat_map(|content| content.devices.clone());
        let devices =
            records.map(|record| (record.id, Arc::new(Device::new(record, neighbours.clone())))).collect();
        let key = saved.content().and_then(|content| content.key().ok());
        let id = key.map_or_else(OnceLock::new, |key| key.id().into());
        Registry { saved: saved.into(), devices: Mutex::new(devices), id, neighbours }
    }

    fn devices(&self) -> MutexGuard<'_, Paired> {
        self.devices.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn id(&self) -> Option<DeviceId> {
        self.id.get().copied()
    }

    pub(super) fn all(&self) -> Vec<Arc<Device>> {
        self.devices().values().cloned().collect()
    }

    pub(super) fn get(&self, id: DeviceId) -> Option<Arc<Device>> {
        self.devices().get(&id).cloned()
    }

    /// The device with this whole id, as a link names it.
    pub(super) fn with_id(&self, id: &str) -> Option<Arc<Device>> {
        self.get(DeviceId::try_from(id.to_owned()).ok()?)
    }

    /// Finds a device by its name, its id or the start of its id.
    pub(super) fn find(&self, name: &str) -> Result<Arc<Device>, PairError> {
        let name = name.trim().to_lowercase();
        let has_id =
            |device: &Arc<Device>| name.len() >= MIN_PREFIX && device.id().to_string().starts_with(&name);
        // A device chooses its own name, and must not be able to hide another one's id with it.
        let (mut found, others): (Vec<_>, Vec<_>) = self.all().into_iter().partition(has_id);
        if found.is_empty() {
            found.extend(others.into_iter().filter(|device| device.status().name.to_lowercase() == name));
        }
        match &found[..] {
            [] => Err(PairError::Unknown),
            [device] => Ok(Arc::clone(device)),
            _ => Err(PairError::Invalid("several paired devices match; name one by its whole id")),
        }
    }

    /// The saved port, if there is one.
    pub(super) async fn port(&self) -> Option<u16> {
        self.saved.lock().await.content().map(|content| content.port).filter(|port| *port != 0)
    }

    /// Saves the port, and a new key if there is none. Returns the key.
    pub(super) async fn open(&self, port: u16) -> Result<DeviceKey, PairError> {
        let mut saved = self.saved.lock().await;
        let mut content =
            saved.content().cloned().map_or_else(Content::with_new_key, Ok).map_err(PairError::Save)?;
        let key = content.key().map_err(PairError::Save)?;
        if std::mem::replace(&mut content.port, port) != port {
            saved.replace(content).await.map_err(PairError::Save)?;
        }
        self.id.get_or_init(|| key.id());
        Ok(key)
    }

    /// Edits the record of a device, which is added if it is not paired yet. Also returns whether it is new.
    pub(super) async fn insert(
        &self,
        id: DeviceId,
        edit: impl Fn(&mut Record),
    ) -> Result<(Arc<Device>, bool), PairError> {
        let mut saved = self.saved.lock().await;
        let known = self.get(id);
        if known.is_none() && self.devices().len() >= MAX_DEVICES {
            return Err(PairError::Invalid("this daemon is paired with 1,000 devices already"));
        }
        let mut record = known.as_ref().map_or_else(|| Record::new(id), |device| device.record());
        edit(&mut record);
        self.write(&mut saved, |records| drop(records.insert(id, record.clone()))).await?;
        if let Some(device) = known {
            device.edit(edit);
            return Ok((device, false));
        }
        let device = Arc::new(Device::new(record, self.neighbours.clone()));
        self.devices().insert(id, Arc::clone(&device));
        Ok((device, true))
    }

    /// Edits the record of a paired device.
    pub(super) async fn edit(
        &self,
        id: DeviceId,
        edit: impl Fn(&mut Record) -> Result<(), PairError>,
    ) -> Result<(), PairError> {
        let mut saved = self.saved.lock().await;
        let device = self.get(id).ok_or(PairError::Unknown)?;
        let mut record = device.record();
        edit(&mut record)?;
        self.write(&mut saved, |records| drop(records.insert(id, record))).await?;
        // The edit is repeated, because the device may have named new addresses meanwhile.
        device.edit(|record| drop(edit(record)));
        Ok(())
    }

    pub(super) async fn remove(&self, id: DeviceId) -> Result<(), PairError> {
        let mut saved = self.saved.lock().await;
        self.write(&mut saved, |records| drop(records.remove(&id))).await?;
        let removed = self.devices().remove(&id);
        if let Some(device) = removed {
            device.end();
        }
        Ok(())
    }

    /// Saves the devices as they are now.
    pub(super) async fn save(&self) -> Result<(), PairError> {
        self.write(&mut *self.saved.lock().await, |_| ()).await
    }

    /// Refuses all further changes, since another daemon may take over the data directory.
    pub(super) async fn close(&self) {
        self.saved.lock().await.close();
    }

    async fn write(
        &self,
        saved: &mut Saved,
        change: impl FnOnce(&mut SortedMap<DeviceId, Record>),
    ) -> Result<(), PairError> {
        let mut content = saved.content().cloned().ok_or(PairError::Stopped)?;
        let mut records = self.all().iter().map(|device| (device.id(), device.record())).collect();
        change(&mut records);
        let records = Vec::from_iter(records.values().cloned());
        if records == content.devices {
            return Ok(());
        }
        content.devices = records;
        saved.replace(content).await.map_err(PairError::Save)
    }
}
